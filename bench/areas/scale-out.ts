import { postgresUnavailable } from '../../test/engines/servers/postgres-server.ts'
import { sum } from '../agora/process-meter.ts'
import { workerBytes } from '../agora/worker-bytes.ts'
import { type Figure, headlineOf, ratioOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import { type BenchOptions, scaleOutParts } from '../options.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { MeteredStore, type Work } from '../scale-out/metered-store.ts'
import { SpreadCounters } from '../scale-out/spread-counters.ts'
import { rounded } from '../statistics.ts'

const rate = 400
const tellEvery = 10
const capBytesPerSecond = 128_000

interface Run {
  readonly directory: MeteredStore
  readonly homes: readonly MeteredStore[]
  readonly options: BenchOptions
  readonly print: (text: string) => void
  readonly notMet: string[]
}

/** One machine cannot show a speed-up, so this counts each store's work, and caps the stores' links. */
export async function benchScaleOut(options: BenchOptions, print: Run['print']): Promise<AreaResult> {
  const missing = postgresUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const parts = options.scaleOut ?? scaleOutParts
  const stores: MeteredStore[] = []
  try {
    while (stores.length < (parts.includes('balance') ? 9 : 5)) stores.push(await MeteredStore.start())
    const [directory, ...homes] = stores as [MeteredStore, ...MeteredStore[]]
    const run: Run = { directory, homes, options, print, notMet: [] }
    const counts = {
      balance: parts.includes('balance') ? await measureBalance(run) : [],
      directory: parts.includes('directory') ? await measureDirectory(run) : [],
      workers: parts.includes('workers') ? await measureWorkers(run) : [],
    }
    const figures = parts.includes('capped') ? await measureCapped(run) : []
    for (const goal of run.notMet) print(`NOT MET: ${goal}`)
    return {
      area: 'scale-out',
      ...headlineOf(figures.slice(0, 2).sort((a, b) => Number(ratioOf(a)) - Number(ratioOf(b)))[0]),
      setup: {
        ours: `four PostgreSQL servers as homes, each capped at ${capBytesPerSecond / 1_000} kB/s each way, and a fifth as the directory`,
        peer: 'one such server, as a home or as the only store, whichever is faster',
        ...counts,
        figures: figures.map(reportOf),
        notMet: run.notMet,
      },
    }
  } finally {
    await Promise.all(stores.map((store) => store.stop()))
  }
}

async function workOf(stores: readonly MeteredStore[], load: () => Promise<void>): Promise<Work[]> {
  const meters = await Promise.all(stores.map((store) => store.meter()))
  await load()
  return await Promise.all(meters.map((read) => read()))
}

function printRows({ print }: Run, title: string, head: string[], rows: Record<string, number>[]): void {
  const cell = (value: number) => (Number.isInteger(value) ? String(value) : formatNumber(value))
  print(
    `${title}\n${formatTable(
      head,
      rows.map((row) => Object.values(row).map(cell)),
    )}\n`,
  )
}

async function measureBalance(run: Run) {
  const { seconds } = run.options
  const results = []
  for (const homes of [1, 2, 4, 8]) {
    const stores = run.homes.slice(0, homes)
    await using counters = new SpreadCounters()
    await counters.start(run.directory, stores)
    const work = await workOf(stores, async () => {
      await counters.offer(rate, seconds, tellEvery)
      await counters.delivered()
    })
    await counters.audit()
    const [rows, bytes] = [work.map((each) => each.rows), work.map((each) => each.bytesIn)]
    const skew = (values: number[]) => rounded((homes * Math.max(...values)) / sum(values))
    const perCall = (values: number[]) => rounded(sum(values) / (rate * seconds))
    if (Math.max(skew(rows), skew(bytes)) > 1.3)
      run.notMet.push(`the busiest home takes at most 1.3 / ${homes}`)
    results.push({
      homes,
      rowSkew: skew(rows),
      byteSkew: skew(bytes),
      rows: perCall(rows),
      bytes: perCall(bytes),
    })
  }
  const head = [
    'homes (N)',
    "busiest home's share of rows, × N",
    'of bytes, × N',
    'rows per call',
    'bytes per call',
  ]
  printRows(run, `${rate} writing calls a second, one in ${tellEvery} with a tell`, head, results)
  return results
}

async function measureDirectory(run: Run) {
  const results = []
  await using counters = new SpreadCounters()
  await counters.start(run.directory, run.homes.slice(0, 4))
  for (const calls of [rate / 16, rate / 4, rate]) {
    const startMs = performance.now()
    const load = () => counters.offer(calls, run.options.seconds, tellEvery)
    const [{ rows, bytesIn, bytesOut }] = (await workOf([run.directory], load)) as [Work]
    const seconds = (performance.now() - startMs) / 1_000
    results.push({ calls, rows: rounded(rows / seconds), bytes: Math.round((bytesIn + bytesOut) / seconds) })
  }
  await counters.audit()
  // Periodic renewals fall unevenly into the measurements.
  if ((results.at(-1)?.bytes ?? 0) > 1.25 * (results[0]?.bytes ?? 0))
    run.notMet.push("the directory's traffic does not grow with the load")
  printRows(run, 'The directory of four homes', ['calls/s', 'rows/s', 'bytes/s, both ways'], results)
  return results
}

async function measureWorkers(run: Run) {
  const measure = async (workers: number) => ({
    workers,
    bytes: Math.round(await workerBytes(workers, 2 * run.options.seconds)),
  })
  const [few, many] = [await measure(2), await measure(8)]
  if (many.bytes > 1.5 * few.bytes) run.notMet.push("a worker's received bytes grow by at most half")
  printRows(run, 'Agora, at the same load per worker', ['workers', 'bytes per interaction'], [few, many])
  return [few, many]
}

async function measureCapped(run: Run): Promise<Figure[]> {
  const [unspread, one, four] = [
    await cappedRates(run, 0),
    await cappedRates(run, 1),
    await cappedRates(run, 4),
  ]
  const form = { unit: 'calls/s', better: 'more' } as const
  const goal = { must: 3.2 }
  const figures: Figure[] = [
    { name: 'writes: four homes / one', ours: four.writes, peer: one.writes, ...form, goal },
    { name: 'writes: four homes / no homes', ours: four.writes, peer: unspread.writes, ...form, goal },
    { name: 'with tells: four homes / one', ours: four.tells, peer: one.tells, ...form },
    { name: 'with tells: four homes / no homes', ours: four.tells, peer: unspread.tells, ...form },
  ]
  run.notMet.push(...figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name))
  run.print(tableOfFigures(figures))
  return figures
}

/** Without homes, the directory stores the actors. Its link always has the same cap as theirs. */
async function cappedRates({ directory, homes, options }: Run, count: number) {
  const { seconds, rounds, clients } = options
  // Each store gets the same queue. A longer one would cause timeouts, which would flatter the ratio.
  const callers = (clients[0] as number) * Math.max(1, count)
  const rates = { writes: [] as number[], tells: [] as number[] }
  await using counters = new SpreadCounters()
  await counters.start(directory, homes.slice(0, count))
  for (const { link } of [directory, ...homes]) link.bytesPerSecond = capBytesPerSecond
  for (let round = 0; round < rounds; round++) {
    rates.writes.push(await counters.saturate(callers, seconds, 0))
    rates.tells.push(await counters.saturate(callers, seconds, tellEvery))
  }
  for (const { link } of [directory, ...homes]) link.bytesPerSecond = Infinity
  await counters.audit()
  return rates
}
