import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { SingleServer } from '../scale/single-server.ts'
import { atRandom, fillOnce, start } from './random-keys.ts'

const rounds = 6
/** Longer than the time between two flushes. */
const measuredMs = 10_000
/** For the compiler, and for the page cache after a start. */
const warmupMs = [10_000, 30_000] as const

/** A small and a large store take turns, so that the machine's drift cancels out. Resolves with the ratios of their means, large over small. */
export async function largeOverSmall(
  folder: string,
  sizes: readonly [small: number, large: number],
): Promise<{ readonly rate: number; readonly p99: number }> {
  const sideOf = async (at: 0 | 1) => {
    const own = path.resolve(folder, `ours-${sizes[at]}`)
    mkdirSync(own, { recursive: true })
    return {
      at,
      own,
      keys: sizes[at],
      server: await SingleServer.ours(path.join(own, 'data')),
      rate: 0,
      p99: 0,
    }
  }
  const [small, large] = [await sideOf(0), await sideOf(1)]
  try {
    for (const { at, own, keys, server } of [small, large]) {
      await start(server)
      await fillOnce(server, own, keys)
      await atRandom(server, keys, { measuredMs: warmupMs[at] })
    }
    for (let round = 0; round < rounds; round++)
      for (const side of round % 2 === 0 ? [small, large] : [large, small]) {
        const { operationsPerSecond, p99Ms } = await atRandom(side.server, side.keys, { measuredMs })
        side.rate += operationsPerSecond
        side.p99 += p99Ms
      }
    return { rate: large.rate / small.rate, p99: large.p99 / small.p99 }
  } finally {
    for (const { server } of [small, large]) await server.stop('SIGKILL')
  }
}
