import { RedisServer, redisUnavailable } from '../../test/engines/servers/redis-server.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import type { StreamsReport, StreamsRequest } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { BenchOptions } from '../options.ts'
import { startOurs } from '../our-cluster.ts'
import type { AreaResult } from '../report.ts'

type Subject = StreamsRequest['subject']

const measures = [
  { pick: 'rate', name: '', unit: 'events/s', better: 'more', goal: { must: 1 } },
  { pick: 'p50Ms', name: ', p50 delay', unit: 'ms', better: 'less' },
  { pick: 'p99Ms', name: ', p99 delay', unit: 'ms', better: 'less' },
] as const

/** A windowed count and a join: one process on one node, beside the same written by hand on one Redis. Both servers sync every write, and all results must be equal. */
export async function benchStreams(
  { rounds }: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const node = await startOurs(1)
  const redis = redisUnavailable() === undefined ? await RedisServer.start() : undefined
  try {
    const url = `althing://${(await node.target()).addresses.join(',')}`
    const urls: [Subject, string][] = [
      ['partitioned', url],
      ['shuffled', url],
    ]
    if (redis !== undefined) urls.push(['by hand', redis.url])
    const figures = [...(await figuresOf('window', urls, rounds)), ...(await figuresOf('join', urls, rounds))]
    print(`\n${tableOfFigures(figures)}`)
    const headline = figures[0] as Figure
    return {
      area: 'streams',
      ...headlineOf(headline),
      setup: {
        headline: headline.name,
        rounds,
        ours: 'one process, one node, checkpoints in the store; for delays commitEvery is 5 ms',
        peer:
          redisUnavailable() ?? 'by hand with ioredis, state in memory, one Redis with appendfsync always',
        figures: figures.map(reportOf),
        notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
      },
    }
  } finally {
    await Promise.all([node.stop(), redis?.stop()])
  }
}

async function figuresOf(
  logic: StreamsRequest['logic'],
  urls: readonly [Subject, string][],
  rounds: number,
): Promise<Figure[]> {
  const reports: Record<Subject, StreamsReport[]> = { partitioned: [], shuffled: [], 'by hand': [] }
  for (let round = 0; round < rounds; round++)
    for (const [subject, url] of round % 2 === 0 ? urls : urls.toReversed())
      reports[subject].push(await runLoad({ kind: 'streams', subject, url, logic }))
  const results = new Set(Object.values(reports).flatMap((each) => each.map((report) => report.results)))
  if (results.size > 1) throw new Error(`the results of ${logic} differ: ${[...results].join('; ')}`)
  return (['partitioned', 'shuffled'] as const).flatMap((subject) =>
    measures.map(({ pick, name, ...rest }) => ({
      ...rest,
      name: `${logic}, ${subject}${name}`,
      ours: reports[subject].map((report) => report[pick]),
      peer: reports['by hand'].map((report) => report[pick]),
    })),
  )
}
