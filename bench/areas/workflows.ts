import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type Althing, open } from 'althing'
import type { WorkflowContext } from 'althing/transactions'
import { PostgresServer, postgresUnavailable } from '../../test/engines/servers/postgres-server.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { spreadOf } from '../statistics.ts'
import { openFanOut, secondsOf } from '../workflows/fan-out.ts'
import { inTurn } from '../workflows/in-turn.ts'
import { openParkedSearch } from '../workflows/parked-search.ts'
import { openThreeSteps } from '../workflows/three-steps.ts'

type Print = (text: string) => void

const idleSeconds = 10

export async function onPostgres<T>(use: (url: string) => Promise<T>): Promise<T> {
  const missing = postgresUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const server = await PostgresServer.start()
  try {
    return await use(server.url)
  } finally {
    await server.stop()
  }
}

/** Both sides sync every commit. */
async function besideDbos(
  althing: Althing,
  url: string,
  { seconds, rounds }: BenchOptions,
): Promise<Figure[]> {
  await using workflows = await openThreeSteps(althing, url)
  const { ours, peer } = workflows
  const figures: Figure[] = []
  for (const [callers, must] of [
    [1, 1],
    [50, 2.2],
  ] as const) {
    const of = await inTurn([ours, peer], callers, seconds, rounds)
    const sides = (figure: 'perSecond' | 'p99Ms') => ({ ours: of(ours, figure), peer: of(peer, figure) })
    figures.push(
      {
        name: `three steps, ${callers} at once / DBOS`,
        unit: '1/s',
        better: 'more',
        ...sides('perSecond'),
        goal: { must },
      },
      { name: '... p99', unit: 'ms', better: 'less', ...sides('p99Ms') },
    )
  }
  return figures
}

/** The mean time of steps 5,000 to 5,029 beside that of steps 5 to 34. With `waits`, the saga leaves its worker for 10 ms before each, which are not counted. */
async function lateSteps({ transactions }: Althing, waits: boolean, rounds: number): Promise<Figure> {
  const [early, late, span] = [5, 5_000, 30]
  const startsMs: number[] = []
  const body = async (saga: WorkflowContext, from: number): Promise<void> => {
    // Most of the history is made in parallel, so that a round is short.
    const filled = Math.max(0, from - 100)
    await Promise.all(Array.from({ length: filled }, () => saga.step('fill', () => 1)))
    for (let step = filled + 1; step <= from + span; step++) {
      if (waits && step > from) await saga.sleep('pause', 10)
      await saga.step('work', () => (startsMs[step] = performance.now()))
    }
  }
  const long = transactions.open(`long ${waits}`, body)
  const tookMs = async (from: number): Promise<number> => {
    await long.run(from)
    return ((startsMs[from + span] as number) - (startsMs[from] as number)) / span - (waits ? 10 : 0)
  }
  const [ours, peer] = [[] as number[], [] as number[]]
  for (let round = 0; round < rounds; round++) {
    ours.push(await tookMs(late))
    peer.push(spreadOf([await tookMs(early), await tookMs(early), await tookMs(early)]).median)
  }
  const name = `step 5,000 / step 5${waits ? ', each after a sleep of 10 ms' : ''}`
  return { name, unit: 'ms', better: 'less', ours, peer, goal: { must: 0.5 } }
}

export async function benchWorkflows(options: BenchOptions, print: Print): Promise<AreaResult> {
  const figures = await onPostgres(async (url) => {
    await using althing = await open(url)
    const rates = await besideDbos(althing, url, options)
    return [
      ...rates,
      await lateSteps(althing, false, options.rounds),
      await lateSteps(althing, true, options.rounds),
    ]
  })
  print(tableOfFigures(figures))
  const setup = {
    ours: 'sagas on PostgreSQL',
    peer: 'DBOS on the same server',
    figures: figures.map(reportOf),
  }
  return { area: 'workflows', ...headlineOf(figures[2]), unit: 'workflows/s', setup }
}

export async function benchChildWorkflows({ rounds }: BenchOptions, print: Print): Promise<AreaResult> {
  const sized = (count: number) => ({ count, ours: [] as number[], peer: [] as number[] })
  const [few, many] = [sized(500), sized(5_000)]
  await onPostgres(async (url) => {
    await using althing = await open(url)
    await using fanOut = await openFanOut(althing, url)
    for (const side of ['ours', 'peer'] as const) {
      await secondsOf(fanOut[side], 2 * few.count)
      for (let round = 0; round < rounds; round++)
        for (const size of [few, many]) size[side].push(await secondsOf(fanOut[side], size.count))
    }
  })
  const time = { unit: 's', better: 'less' } as const
  const figures: Figure[] = [
    { name: '5000 children / 500', ...time, ours: many.ours, peer: few.ours, goal: { must: 0.084 } },
    ...[few, many].map(({ count, ...sides }) => ({ name: `${count} children / DBOS`, ...time, ...sides })),
  ]
  print(tableOfFigures(figures))
  const setup = {
    ours: 'workflows on PostgreSQL',
    peer: 'DBOS on the same server',
    figures: figures.map(reportOf),
  }
  return { area: 'workflows-children', ...headlineOf(figures[2]), setup }
}

/** Starts one saga, and copies its record and its timer. Starting each would take a quarter of an hour. */
async function fillWithSleepers({ transactions, raw, queues }: Althing, sleepers: number): Promise<void> {
  const trial = transactions.open('trial', (saga) => saga.sleep('trial', '30d'))
  await trial.start(null, { id: 'first' })
  while ((await trial.status('first')).steps.length === 0) await sleep(50)
  await transactions.drain()
  const prefix = '/althing/transactions/open/'
  const value = (await raw.range({ key: `${prefix}trial/first` })).kvs[0]?.value as Uint8Array
  const timers = queues.open<string>('transactions/trial')
  for (let from = 0; from < sleepers; from += 2_000) {
    const paths = Array.from({ length: Math.min(2_000, sleepers - from) }, (_, i) => `trial/${from + i}`)
    await Promise.all([
      timers.addMany(paths.map((path) => ({ data: path, key: path, delay: '30d' }))),
      ...paths.map((path) => raw.txn({ then: [{ op: 'put', key: prefix + path, value }] })),
    ])
  }
}

export async function benchSleepingWorkflows({ queue }: BenchOptions, print: Print): Promise<AreaResult> {
  const sleepers = queue?.jobs ?? 1_000_000
  const script = fileURLToPath(new URL('../workflows/idle-worker.js', import.meta.url))
  const [none, many] = await onPostgres(async (url) => {
    const idle = async (): Promise<Record<string, number>> => {
      const args = ['--expose-gc', script, url, String(idleSeconds)]
      return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout) as Record<string, number>
    }
    const before = await idle()
    {
      await using althing = await open(url, { timeout: '1m' })
      await fillWithSleepers(althing, sleepers)
    }
    return [before, await idle()]
  })
  const figure = (name: string, unit: string, field: string): Figure => ({
    ...{ name: `${name}, ${sleepers} asleep / none`, unit, better: 'less' },
    ...{ ours: [many[field] as number], peer: [none[field] as number] },
  })
  const figures = [
    figure("a worker's heap", 'MiB', 'heapMiB'),
    figure("a worker's CPU", 'ms/s', 'cpuMsPerSecond'),
  ]
  print(tableOfFigures(figures))
  const setup = { ours: `${sleepers} sleeping sagas`, peer: 'none', figures: figures.map(reportOf) }
  return { area: 'workflows-asleep', ...headlineOf(figures[0]), setup }
}

export async function benchWorkflowSearch(
  { queue, seconds, rounds }: BenchOptions,
  print: Print,
): Promise<AreaResult> {
  const few = 10_000
  const many = Math.max(few, queue?.jobs ?? 1_000_000)
  const figure = await onPostgres((largeUrl) =>
    onPostgres(async (smallUrl): Promise<Figure> => {
      await using large = await openParkedSearch(largeUrl, many)
      await using small = await openParkedSearch(smallUrl, few)
      const of = await inTurn([large.search, small.search], 1, seconds, rounds)
      const sides = { ours: of(large.search, 'p50Ms'), peer: of(small.search, 'p50Ms') }
      return {
        name: `find ten parked among ${many} / ${few}`,
        unit: 'ms',
        better: 'less',
        ...sides,
        goal: { must: 0.5 },
      }
    }),
  )
  print(tableOfFigures([figure]))
  const setup = {
    ours: `${many} workflows on PostgreSQL`,
    peer: `${few} workflows`,
    figures: [reportOf(figure)],
  }
  return { area: 'workflows-search', ...headlineOf(figure), setup }
}
