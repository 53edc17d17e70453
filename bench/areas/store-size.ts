import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { endingWith } from '../../src/core/base/ending-with.ts'
import { etcdUnavailable } from '../../test/engines/servers/etcd-servers.ts'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { forEachAtOnce } from '../load/at-once.ts'
import { runClients } from '../load/closed-loop.ts'
import type { ClosedLoopReport } from '../load/load.ts'
import type { BenchOptions } from '../options.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { memoryOf } from '../scale/server-usage.ts'
import { type FillingDriver, SingleServer } from '../scale/single-server.ts'
import { rounded, spreadOf } from '../statistics.ts'
import { type Figures, roundedFigures } from './ours-only.ts'
import { valueBytes } from './rates.ts'

const clients = 64
const keysEachWrite = 100
const deadlineMs = 60_000
const rate = 'random puts/s'

/** Random bytes, which no engine can compress. */
const noise = randomBytes(16 * 1024 * 1024)
const below = (end: number): number => Math.floor(Math.random() * end)
const keyOf = (i: number): string => `bench/size/${String(i).padStart(9, '0')}`

function newValue(): Uint8Array {
  const start = below(noise.length - valueBytes)
  return noise.subarray(start, start + valueBytes)
}

/** One node and one etcd at each size: random puts, memory and restarts. */
export async function benchStoreSize(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const { keys: sizes = [], dataFolder } = options.storeSize ?? {}
  const scratch = temporaryFolder('store-size')
  const sides = [
    ...(options.only === 'peer' ? [] : (['ours'] as const)),
    ...(options.only === 'ours' || etcdUnavailable() !== undefined ? [] : (['etcd'] as const)),
  ]
  const columns: Record<string, Figures> = {}
  const largest: Partial<Record<'ours' | 'etcd', number>> = {}
  try {
    for (const keys of sizes) {
      for (const side of sides) {
        const folder = path.resolve(dataFolder ?? scratch.path, `${side}-${keys}`)
        mkdirSync(folder, { recursive: true })
        const server = await SingleServer[side](path.join(folder, 'data'))
        const figures = await endingWith(measure(server, folder, keys, options), () => server.stop('SIGKILL'))
        columns[`${server.name}, ${formatNumber(keys)} keys`] = figures
        largest[side] = figures[rate] ?? 0
        print(`${server.name}, ${formatNumber(keys)} keys: ${formatNumber(largest[side])} puts/s`)
      }
    }
  } finally {
    scratch.remove()
  }
  const all = Object.values(columns)
  const rows = Object.keys(all[0] ?? {}).map((name) => [
    name,
    ...all.map((each) => formatNumber(each[name] ?? Number.NaN)),
  ])
  print(formatTable(['', ...Object.keys(columns)], rows))
  const { ours = null, etcd: peer = null } = largest
  const ratio = ours === null || peer === null ? null : rounded(ours / peer)
  return {
    area: 'store-size',
    ours,
    peer,
    ratio,
    unit: 'op/s',
    setup: {
      ...{ ours: 'one node', peer: peer === null ? 'not measured' : 'one etcd' },
      ...{ clients, valueBytes, seconds: options.seconds, ...columns },
    },
  }
}

async function measure(
  server: SingleServer,
  folder: string,
  keys: number,
  { seconds, rounds }: BenchOptions,
): Promise<Figures> {
  const filled = path.join(folder, 'filled')
  await server.start((driver) => driver.put(keyOf(0), newValue(), 1_000))
  const peak = { anonymous: 0, mapped: 0 }
  const { pid } = server
  const sampling = setInterval(() => {
    const now = memoryOf(pid)
    for (const kind of ['anonymous', 'mapped'] as const) peak[kind] = Math.max(peak[kind], now[kind])
  }, 200)
  let puts: ClosedLoopReport
  try {
    if (!existsSync(filled)) await server.using((driver) => fill(driver, keys))
    writeFileSync(filled, '')
    puts = await putAtRandom(server, keys, 3_000, 1_000 * seconds)
  } finally {
    clearInterval(sampling)
  }
  const startsMs = { SIGTERM: [] as number[], SIGKILL: [] as number[] }
  for (let round = 0; round < rounds; round++) {
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      // Each restart finds another length of log to replay.
      await putAtRandom(server, keys, 0, 1_500)
      await server.stop(signal)
      startsMs[signal].push(await server.start((driver) => driver.get(keyOf(keys - 1), 5_000)))
    }
  }
  return roundedFigures({
    [rate]: puts.operationsPerSecond,
    'p50, ms': puts.p50Ms,
    'p99, ms': puts.p99Ms,
    'longest, ms': puts.maxMs,
    'most anonymous memory, MiB': peak.anonymous,
    'most mapped memory, MiB': peak.mapped,
    'start to the first answer, ms': spreadOf(startsMs.SIGTERM).median,
    'the same after SIGKILL, ms': spreadOf(startsMs.SIGKILL).median,
  })
}

async function fill(driver: FillingDriver, keys: number): Promise<void> {
  const firsts = Array.from({ length: Math.ceil(keys / keysEachWrite) }, (_, write) => write * keysEachWrite)
  await forEachAtOnce(firsts, 8, (first) => {
    const names = Array.from({ length: Math.min(keysEachWrite, keys - first) }, (_, i) => keyOf(first + i))
    return driver.putMany(names, newValue, deadlineMs)
  })
}

async function putAtRandom(
  server: SingleServer,
  keys: number,
  warmupMs: number,
  measuredMs: number,
): Promise<ClosedLoopReport> {
  const report = await server.using((driver) =>
    runClients(() => driver.put(keyOf(below(keys)), newValue(), deadlineMs), {
      clients,
      warmupMs,
      measuredMs,
    }),
  )
  if (report.failures > 0)
    throw new Error(`${report.failures} puts failed on ${server.name}: ${report.failure}`)
  return report
}
