import { loadavg } from 'node:os'
import { NatsServers, natsUnavailable } from '../../test/engines/servers/nats-servers.ts'
import { RedisServer, redisUnavailable } from '../../test/engines/servers/redis-server.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import type { Goal } from '../goals.ts'
import type { TopicsReport } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { BenchOptions } from '../options.ts'
import { startOurs } from '../our-cluster.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'
import type { TopicTarget } from '../topics/topic-driver.ts'

type Subject = 'embedded' | 'one node' | 'three nodes' | 'Redis' | 'one NATS' | 'three NATS'
type Rounds = ReadonlyMap<Subject, readonly TopicsReport[]>
type Stops = (() => Promise<void>)[]

interface Measure {
  readonly name: string
  readonly pick: keyof TopicsReport
  readonly goal?: Goal
  /** In each round the best of them counts. */
  peers(nats: Subject): readonly Subject[]
}

const measures: readonly Measure[] = [
  { name: 'batches of 100', pick: 'batches', goal: { must: 1.5 }, peers: () => ['Redis'] },
  { name: 'consumed with commits', pick: 'consumed', goal: { must: 1.5 }, peers: (nats) => ['Redis', nats] },
  { name: 'single, 256 in flight', pick: 'singles', goal: { must: 1 }, peers: (nats) => [nats] },
  { name: 'end to end, p50', pick: 'p50Ms', peers: () => ['Redis'] },
  { name: 'end to end, p99', pick: 'p99Ms', peers: () => ['Redis'] },
  { name: 'end to end, p50', pick: 'p50Ms', peers: (nats) => [nats] },
  { name: 'end to end, p99', pick: 'p99Ms', peers: (nats) => [nats] },
]

/** One partition with messages of 256 bytes. We and Redis sync before every answer; NATS does not. */
export async function benchTopic(options: BenchOptions, print: (text: string) => void): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const reports = await measure(options)
  const figures = (['one node', 'three nodes', 'embedded'] as const).flatMap((ours) =>
    figuresOf(ours, reports),
  )
  print(`\n${tableOfFigures(figures)}`)
  const headline = figures[0] as Figure
  return {
    area: 'topic',
    ...headlineOf(headline),
    setup: {
      headline: headline.name,
      rounds: options.rounds,
      loadAtStart,
      ours: 'althing.topics with its defaults: synced before the answer',
      peer: `Redis Streams, ${redisUnavailable() ?? 'appendfsync always'}; NATS JetStream, ${natsUnavailable() ?? 'files, not synced before the answer'}`,
      figures: figures.map(reportOf),
      notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
    },
  }
}

/** All of them in each round, in the other order in every second one. */
async function measure({ rounds, seconds, only }: BenchOptions): Promise<Rounds> {
  const stops: Stops = []
  try {
    const targets = [
      ...(only === 'peer' ? [] : await ourTargets(stops)),
      ...(only === 'ours' ? [] : await peerTargets(stops)),
    ]
    const reports = new Map(targets.map(([subject]) => [subject, [] as TopicsReport[]]))
    for (let round = 0; round < rounds; round++)
      for (const [subject, target] of round % 2 === 0 ? targets : targets.toReversed())
        reports.get(subject)?.push(await runLoad({ kind: 'topics', target, measuredMs: 1_000 * seconds }))
    return reports
  } finally {
    await Promise.all(stops.map((stop) => stop()))
  }
}

async function ourTargets(stops: Stops): Promise<[Subject, TopicTarget][]> {
  const targets: [Subject, TopicTarget][] = [['embedded', { kind: 'althing', url: 'file:' }]]
  for (const size of [1, 3]) {
    const cluster = await startOurs(size)
    stops.push(() => cluster.stop())
    const url = `althing://${(await cluster.target()).addresses.join(',')}`
    targets.push([size === 1 ? 'one node' : 'three nodes', { kind: 'althing', url }])
  }
  return targets
}

async function peerTargets(stops: Stops): Promise<[Subject, TopicTarget][]> {
  const targets: [Subject, TopicTarget][] = []
  if (redisUnavailable() === undefined) {
    const redis = await RedisServer.start()
    stops.push(() => redis.stop())
    targets.push(['Redis', { kind: 'redis', url: redis.url }])
  }
  for (const members of natsUnavailable() === undefined ? ([1, 3] as const) : []) {
    const nats = await NatsServers.start({ members, onDisk: true })
    stops.push(() => nats.stop())
    const target = { kind: 'nats', url: nats.addresses[0] as string, replicas: members } as const
    targets.push([members === 1 ? 'one NATS' : 'three NATS', target])
  }
  return targets
}

function figuresOf(ours: Subject, reports: Rounds): Figure[] {
  return measures.map(({ name, pick, goal, peers }): Figure => {
    const others = peers(ours === 'three nodes' ? 'three NATS' : 'one NATS')
    const valuesOf = (subject: Subject): number[] =>
      (reports.get(subject) ?? []).map((report) => report[pick])
    const measured = others.map(valuesOf).filter(({ length }) => length > 0)
    const isTime = pick.endsWith('Ms')
    return {
      name: `${name}: ${ours} / ${others.join(' or ')}`,
      ours: valuesOf(ours),
      peer: (measured[0] ?? []).map((_, round) => Math.max(...measured.map((values) => values[round] ?? 0))),
      unit: isTime ? 'ms' : 'messages/s',
      better: isTime ? 'less' : 'more',
      goal,
    }
  })
}
