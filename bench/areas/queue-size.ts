import type { EngineName } from '../engines/engine.ts'
import { engineTable } from '../engines/engine-table.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import { millisecondsOf } from '../milliseconds-of.ts'
import type { BenchOptions } from '../options.ts'
import { Crew, rateOf, type WorkerReport } from '../queues/crew.ts'
import type { AreaResult } from '../report.ts'

/** Jobs of one round, and the small backlog. */
const sample = 30_000
const bounds = { firstJobMs: 200, workerMebibytes: 150 }

type Print = (text: string) => void
type Round = Record<'rate' | 'inspectMs' | 'openMs' | keyof typeof bounds, number>

/** A queue with millions of jobs beside a short one. With `--minutes`: the end of a long run beside its start. */
export async function benchQueueSize(options: BenchOptions, print: Print): Promise<AreaResult> {
  const minutes = options.queue?.minutes
  const defaults: EngineName[] = minutes === undefined ? ['postgres', 'redis', 'file'] : ['postgres']
  const figures: Figure[] = []
  for (const name of options.engines ?? defaults) {
    const reason = engineTable[name].unavailable()
    if (reason !== undefined) {
      print(`Not measured: ${name}: ${reason}`)
      continue
    }
    const engine = await engineTable[name].start()
    const crew = new Crew({ kind: 'althing', url: engine.url, name: 'size' })
    try {
      const own = await (minutes === undefined
        ? backlog(crew, name, options, print)
        : decay(crew, name, minutes, print))
      print(`\n${name}: ${engine.description}\n${tableOfFigures(own)}`)
      figures.push(...own.map((figure) => ({ ...figure, name: `${figure.name}: ${name}` })))
    } finally {
      await crew.close()
      await engine.stop()
    }
  }
  return {
    area: 'queue-size',
    ...headlineOf(figures[0]),
    setup: {
      ours:
        minutes === undefined ? 'a new worker process on the large backlog' : 'the last quarter of the run',
      peer:
        minutes === undefined
          ? `the same on ${sample} jobs, or the bound`
          : 'its first quarter, or the new server',
      figures: figures.map(reportOf),
      notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
    },
  }
}

async function backlog(
  crew: Crew,
  engine: EngineName,
  { rounds, queue }: BenchOptions,
  print: Print,
): Promise<Figure[]> {
  const hasGoals = engine === 'postgres' || engine === 'redis'
  const jobs = queue?.jobs ?? (hasGoals ? 5_000_000 : 1_000_000)
  const [small, large]: [Round[], Round[]] = [[], []]
  while (small.length < rounds) small.push(await roundOf(crew))
  const fillMs = await millisecondsOf(() => fill(crew, jobs, engine === 'file' ? 1 : 2))
  print(`${engine}: ${jobs} jobs added in ${Math.round(fillMs / 1_000)} s`)
  while (large.length < rounds) large.push(await roundOf(crew))
  const figure = (name: string, unit: string, field: keyof Round): Figure => ({
    ...{ name, unit, better: field === 'rate' ? 'more' : 'less' },
    ours: large.map((round) => round[field]),
    peer: small.map((round) => round[field]),
  })
  const bounded = (name: string, unit: string, field: keyof typeof bounds): Figure => ({
    ...figure(name, unit, field),
    ...(hasGoals && {
      name: `${name}, beside its bound`,
      peer: large.map(() => bounds[field]),
      goal: { must: 1 },
    }),
  })
  return [
    { ...figure(`done while ${jobs} wait`, 'jobs/s', 'rate'), goal: hasGoals ? { must: 0.8 } : undefined },
    figure('start of Node.js and open()', 'ms', 'openMs'),
    bounded('process() to the first job', 'ms', 'firstJobMs'),
    bounded("the worker's peak memory", 'MiB', 'workerMebibytes'),
    figure('counts and a page', 'ms', 'inspectMs'),
  ]
}

/** Two producers keep a server busy. */
async function fill(crew: Crew, jobs: number, producers: number): Promise<void> {
  await crew.member(producers - 1)
  await Promise.all(
    Array.from({ length: producers }, (_, i) => crew.fill(Math.floor((jobs + i) / producers), i)),
  )
}

async function roundOf(crew: Crew): Promise<Round> {
  await crew.fill(sample)
  const inspectMs = await millisecondsOf(async () => (await crew.member()).ask('inspect', undefined))
  await crew.close()
  const openMs = await millisecondsOf(() => crew.member())
  await crew.work()
  const [report] = (await crew.stopAfter(sample)) as [WorkerReport]
  const firstJobMs = report.firstMs - report.startMs
  return { rate: rateOf([report]), inspectMs, openMs, firstJobMs, workerMebibytes: report.peakMebibytes }
}

/** The end of a long run beside its start. A machine's speed drifts too, so the aged server then takes turns with a new one. */
async function decay(crew: Crew, engine: EngineName, minutes: number, print: Print): Promise<Figure[]> {
  const parts = 20
  const partMs = (60_000 * minutes) / parts
  const aged = await steadyLoad(crew, engine)
  const rates: number[] = []
  while (rates.length < parts) {
    rates.push(await aged(partMs))
    print(`${engine}, part ${rates.length} of ${parts}: ${rates.at(-1)} jobs/s`)
  }
  await crew.stopAfter(0)
  const rate = { unit: 'jobs/s', better: 'more', goal: { must: 0.9 } } as const
  const [peer, ours] = [rates.slice(0, parts / 4), rates.slice(-parts / 4)]
  return [
    { ...rate, name: `added and done for ${minutes} min`, ours, peer },
    { ...rate, name: 'afterwards, in turns with a new server', ...(await besideNew(crew, engine)) },
  ]
}

/** One worker at full speed, while a producer keeps the backlog level. The result runs that for a time, and gives the rate. */
async function steadyLoad(crew: Crew, engine: EngineName): Promise<(ms: number) => Promise<number>> {
  const refill = 2_000
  let added = 0
  await crew.fill(sample, producerOf(engine))
  await crew.work()
  return async (ms) => {
    const [before, beganMs] = [await crew.done(), performance.now()]
    for (; performance.now() - beganMs < ms; added += refill) {
      await crew.untilDone(added)
      await crew.fill(refill, producerOf(engine))
    }
    return Math.round((1_000 * ((await crew.done()) - before)) / (performance.now() - beganMs))
  }
}

const producerOf = (engine: EngineName): number => (engine === 'file' ? 0 : 1)

/** The aged side keeps its processes, so that their decay would show too. */
async function besideNew(aged: Crew, engine: EngineName): Promise<Pick<Figure, 'ours' | 'peer'>> {
  const [warmUps, turns, jobs] = [2, 12, 10_000]
  const server = await engineTable[engine].start()
  const fresh = new Crew({ kind: 'althing', url: server.url, name: 'size' })
  const [ours, peer]: [number[], number[]] = [[], []]
  try {
    await fresh.fill(sample, producerOf(engine))
    for (let turn = -warmUps; turn < turns; turn++)
      for (const crew of turn % 2 === 0 ? [aged, fresh] : [fresh, aged]) {
        await crew.work()
        await crew.fill(jobs, producerOf(engine))
        const rates = crew === aged ? ours : peer
        rates.push(rateOf(await crew.stopAfter(jobs)))
      }
    return { ours: ours.slice(warmUps), peer: peer.slice(warmUps) }
  } finally {
    await fresh.close()
    await server.stop()
  }
}
