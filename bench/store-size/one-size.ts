import { processorSeconds } from '../processor-time.ts'
import { memoryOf, writtenBytes } from '../scale/server-usage.ts'
import type { SingleServer } from '../scale/single-server.ts'
import { spreadOf } from '../statistics.ts'
import { atRandom, fillOnce, keyOf, start } from './random-keys.ts'

export const figureNames = {
  rate: 'random puts/s',
  p50: 'p50, ms',
  p99: 'p99, ms',
  longest: 'longest, ms',
  cpu: "server's CPU for a put, µs",
  written: 'bytes written for a put',
  anonymous: 'most anonymous memory, MiB',
  mapped: 'most mapped memory, MiB',
  SIGTERM: 'start to the first answer, ms',
  SIGKILL: 'the same after SIGKILL, ms',
} as const

export type SizeFigures = Record<keyof typeof figureNames, number>

export interface SizeWork {
  readonly folder: string
  readonly keys: number
  readonly seconds: number
  readonly restarts: readonly ('SIGTERM' | 'SIGKILL')[]
}

/** Memory counts from the first start to the last. */
export async function measureSize(server: SingleServer, work: SizeWork): Promise<SizeFigures> {
  const { folder, keys, seconds } = work
  const peak = { anonymous: 0, mapped: 0 }
  const sampling = setInterval(() => {
    if (!server.isRunning) return
    const now = memoryOf(server.pid)
    for (const kind of ['anonymous', 'mapped'] as const) if (now[kind] > peak[kind]) peak[kind] = now[kind]
  }, 200)
  try {
    await start(server)
    await fillOnce(server, folder, keys)
    const { pid } = server
    const before = { cpu: processorSeconds([pid]), written: writtenBytes(pid) }
    const puts = await atRandom(server, keys, { warmupMs: 3_000, measuredMs: 1_000 * seconds })
    return {
      ...{ rate: puts.operationsPerSecond, p50: puts.p50Ms, p99: puts.p99Ms, longest: puts.maxMs },
      cpu: (1e6 * (processorSeconds([pid]) - before.cpu)) / puts.completed,
      written: (writtenBytes(pid) - before.written) / puts.completed,
      ...(await restart(server, work)),
      ...{ anonymous: peak.anonymous || Number.NaN, mapped: peak.mapped || Number.NaN },
    }
  } finally {
    clearInterval(sampling)
  }
}

async function restart(server: SingleServer, { keys, restarts }: SizeWork) {
  const startsMs = { SIGTERM: [] as number[], SIGKILL: [] as number[] }
  for (const signal of restarts) {
    // Each restart finds another length of log to replay.
    await atRandom(server, keys, { measuredMs: 1_500 })
    await server.stop(signal)
    startsMs[signal].push(await server.start((driver) => driver.get(keyOf(keys - 1), 5_000)))
  }
  const median = (all: number[]): number => (all.length === 0 ? Number.NaN : spreadOf(all).median)
  return { SIGTERM: median(startsMs.SIGTERM), SIGKILL: median(startsMs.SIGKILL) }
}
