import { loadavg } from 'node:os'
import { RedisServer, redisUnavailable } from '../../test/engines/servers/redis-server.ts'
import type { Contender } from '../cluster.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import type { Goal } from '../goals.ts'
import type { QueuesReport } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { BenchOptions } from '../options.ts'
import type { QueueTarget } from '../queues/queue-driver.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'
import { startSides, stopSides } from './sides.ts'

const jobs = 20_000
const headline = 'added and done at once, by 50: embedded / BullMQ'

const subjects = ['embedded', 'cluster', 'bullmq'] as const
type Subject = (typeof subjects)[number]

const measures: readonly {
  readonly name: string
  readonly pick: keyof QueuesReport
  readonly goal?: Goal
}[] = [
  { name: 'added, 50 in flight', pick: 'added' },
  { name: 'done, one at a time', pick: 'doneBy1' },
  { name: 'done, 50 at a time', pick: 'doneBy50' },
  { name: 'added and done at once, by 50', pick: 'both', goal: { must: 1.5 } },
  { name: 'from add to the handler, p50', pick: 'p50Ms', goal: { must: 2 } },
  { name: 'from add to the handler, p99', pick: 'p99Ms', goal: { must: 2 } },
]

/** The embedded engine and a cluster of three beside BullMQ on one Redis; all sync every write. */
export async function benchQueue(
  ours: Contender,
  { rounds }: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const noRedis = redisUnavailable()
  const redis = noRedis === undefined ? await RedisServer.start() : undefined
  const sides = await startSides(ours, ours, 'ours')
  try {
    const cluster = await sides.clusters.get('ours')?.target()
    const targets = new Map<Subject, QueueTarget>([['embedded', { kind: 'althing', url: 'file:' }]])
    if (cluster !== undefined)
      targets.set('cluster', { kind: 'althing', url: `althing://${cluster.addresses.join(',')}` })
    if (redis !== undefined) {
      const [host = '', port] = redis.address.split(':')
      targets.set('bullmq', { kind: 'bullmq', host, port: Number(port) })
    }
    const figures = figuresOf(await measure(targets, rounds))
    print(`\n${tableOfFigures(figures)}`)
    const first = figures.find(({ name }) => name === headline)
    return {
      area: 'queue',
      ...headlineOf(first),
      setup: {
        headline,
        jobs,
        rounds,
        loadAtStart,
        ours: sides.descriptions.ours,
        peer: noRedis === undefined ? 'BullMQ, one Redis, appendfsync always' : `not available: ${noRedis}`,
        figures: figures.map(reportOf),
        notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
      },
    }
  } finally {
    await redis?.stop()
    await stopSides(sides)
  }
}

/** All of them in each round, in the other order in every second one, so that a drift of the machine hits all alike. */
async function measure(
  targets: ReadonlyMap<Subject, QueueTarget>,
  rounds: number,
): Promise<Readonly<Record<Subject, readonly QueuesReport[]>>> {
  const all: Record<Subject, QueuesReport[]> = { embedded: [], cluster: [], bullmq: [] }
  for (let round = 0; round < rounds; round++)
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const target = targets.get(subject)
      if (target !== undefined) all[subject].push(await runLoad({ kind: 'queues', target, jobs }))
    }
  return all
}

function figuresOf(rounds: Readonly<Record<Subject, readonly QueuesReport[]>>): readonly Figure[] {
  return (['embedded', 'cluster'] as const).flatMap((subject) =>
    measures.map(({ name, pick, goal }): Figure => {
      const isTime = pick.endsWith('Ms')
      return {
        name: `${name}: ${subject} / BullMQ`,
        ours: rounds[subject].map((report) => report[pick]),
        peer: rounds.bullmq.map((report) => report[pick]),
        unit: isTime ? 'ms' : 'jobs/s',
        better: isTime ? 'less' : 'more',
        ...(goal !== undefined && subject === 'embedded' ? { goal } : {}),
      }
    }),
  )
}
