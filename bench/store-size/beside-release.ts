import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { buildPreviousRelease } from '../../test/processes/support/previous-release.ts'
import { SingleServer } from '../scale/single-server.ts'
import { atRandom, fill, start } from './random-keys.ts'

/** The last one that kept every store in memory. */
export const release = '9de544b'

const rounds = 4
const loads = {
  'puts of 64 clients': { measuredMs: 3_000 },
  'puts of one client': { clients: 1, measuredMs: 1_000 },
  'gets of 64 clients': { operation: 'get', measuredMs: 1_000 },
} as const

/** Mean rates of this tree and of the release, which take turns. */
export async function besideRelease(
  folder: string,
  keys: number,
): Promise<Map<string, [ours: number, theirs: number]>> {
  mkdirSync(path.join(folder, release))
  const built = await buildPreviousRelease(path.join(folder, release), release)
  if ('missing' in built) throw new Error(`${built.missing}: fetch it, or use --operation sizes,member`)
  const servers = [
    await SingleServer.ours(path.join(folder, 'now')),
    await SingleServer.ours(path.join(folder, 'then'), built),
  ] as const
  const rates = new Map<string, [number, number]>()
  try {
    for (const server of servers) {
      await start(server)
      await fill(server, keys)
    }
    for (const [name, load] of Object.entries(loads)) {
      const means: [number, number] = [0, 0]
      for (const server of servers) await atRandom(server, keys, load)
      for (let round = 0; round < rounds; round++)
        for (const side of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const))
          means[side] += (await atRandom(servers[side], keys, load)).operationsPerSecond / rounds
      rates.set(name, means)
    }
    return rates
  } finally {
    for (const server of servers) await server.stop('SIGKILL')
  }
}
