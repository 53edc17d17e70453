import { PostgresServer } from '../../test/engines/servers/postgres-server.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import type { TopicsReport } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { appendRate, emmettUnavailable, openEmmett, openOurEvents } from '../topics/event-stores.ts'
import { turnsOf } from './sides.ts'

/** Topics beside hand-written SQL, and event appends beside Emmett, on one PostgreSQL with its defaults. */
export async function benchPostgresLog(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const server = await PostgresServer.start()
  try {
    const events = await eventFigures(server.url, options)
    const figures = [...(await topicFigures(server, options)), ...events]
    print(`\n${tableOfFigures(figures)}${emmettUnavailable() ?? ''}`)
    const headline = figures[0] as Figure
    return {
      area: 'postgres-log',
      ...headlineOf(headline),
      setup: {
        headline: headline.name,
        rounds: options.rounds,
        ours: 'althing.topics with its defaults',
        peer: 'prepared multi-row inserts through pg; Emmett 0.42 with its defaults',
        figures: figures.map(reportOf),
        notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
      },
    }
  } finally {
    await server.stop()
  }
}

async function topicFigures(server: PostgresServer, options: BenchOptions): Promise<Figure[]> {
  const reports = { ours: [] as TopicsReport[], peer: [] as TopicsReport[] }
  for (const side of turnsOf(options)) {
    // Neither side pays for the other's dirty pages or vacuum.
    await server.query('drop schema if exists althing cascade')
    await server.query('checkpoint')
    const target = { kind: side === 'ours' ? 'althing' : 'postgres', url: server.url } as const
    reports[side].push(await runLoad({ kind: 'topics', target, measuredMs: 1_000 * options.seconds }))
  }
  const both = (pick: keyof TopicsReport) => ({
    ours: reports.ours.map((report) => report[pick]),
    peer: reports.peer.map((report) => report[pick]),
  })
  const rate = { unit: 'messages/s', better: 'more', goal: { must: 0.8 } } as const
  return [
    { name: 'batches of 100', ...both('batches'), ...rate },
    { name: 'consumed with commits', ...both('consumed'), ...rate },
    { name: 'end to end, p50', ...both('p50Ms'), unit: 'ms', better: 'less' },
  ]
}

async function eventFigures(url: string, options: BenchOptions): Promise<Figure[]> {
  const drivers = { ours: await openOurEvents(url), peer: emmettUnavailable() ? undefined : openEmmett(url) }
  const figures: Figure[] = []
  for (const [callers, must] of [
    [1, 1],
    [50, 2],
  ] as const) {
    const rates = { ours: [] as number[], peer: [] as number[] }
    for (const side of turnsOf(options)) {
      const driver = drivers[side]
      if (driver === undefined) continue
      if (rates[side].length === 0) await appendRate(driver, callers, 1_000)
      rates[side].push(await appendRate(driver, callers, 1_000 * options.seconds))
    }
    figures.push({
      name: `event appends, ${callers} at once`,
      ...rates,
      unit: 'appends/s',
      better: 'more',
      goal: { must },
    })
  }
  await Promise.all([drivers.ours.close(), drivers.peer?.close()])
  return figures
}
