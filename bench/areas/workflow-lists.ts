// What the lists behind a search give, and what they cost.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { open } from 'althing'
import { PostgresServer, postgresUnavailable } from '../../test/engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../../test/engines/servers/redis-server.ts'
import { cachedRelease } from '../../test/processes/support/previous-release.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { inTurn } from '../workflows/in-turn.ts'
import { openLatestSearch } from '../workflows/latest-search.ts'
import { ourThreeSteps } from '../workflows/three-steps.ts'

type Print = (text: string) => void

const engines = ['file', 'PostgreSQL', 'Redis'] as const
const goalMs = 50

async function emptyStore(engine: (typeof engines)[number]): Promise<{ url: string } & AsyncDisposable> {
  if (engine === 'file') {
    const folder = mkdtempSync(join(tmpdir(), 'althing-bench-'))
    return { url: `file:${folder}`, [Symbol.asyncDispose]: async () => rmSync(folder, { recursive: true }) }
  }
  const missing = engine === 'Redis' ? redisUnavailable() : postgresUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const server = await (engine === 'Redis' ? RedisServer.start() : PostgresServer.start())
  return { url: server.url, [Symbol.asyncDispose]: () => server.stop() }
}

export async function benchLatestRuns(
  { queue, seconds, rounds }: BenchOptions,
  print: Print,
): Promise<AreaResult> {
  const count = queue?.jobs ?? 100_000
  const figures: Figure[] = []
  for (const engine of engines) {
    await using store = await emptyStore(engine)
    await using filled = await openLatestSearch(store.url, count)
    const of = await inTurn(Object.values(filled.searches), 1, seconds, rounds)
    for (const [what, search] of Object.entries(filled.searches)) {
      const ours = of(search, 'p50Ms')
      const name = `${engine}: ${what} among ${count} / ${goalMs} ms`
      figures.push({
        name,
        unit: 'ms',
        better: 'less',
        ours,
        peer: ours.map(() => goalMs),
        goal: { must: 1 },
      })
    }
  }
  print(tableOfFigures(figures))
  const setup = { ours: `${count} ended runs`, peer: `${goalMs} ms`, figures: figures.map(reportOf) }
  return { area: 'workflows-latest', ...headlineOf(figures[0]), setup }
}

export async function benchWorkflowsBesideRelease(
  { seconds, rounds }: BenchOptions,
  print: Print,
): Promise<AreaResult> {
  const release = await cachedRelease()
  if ('missing' in release) throw new Error(release.missing)
  const old = (await import(pathToFileURL(release.entry).href)) as { open: typeof open }
  const figures: Figure[] = []
  for (const engine of engines) {
    await using ourStore = await emptyStore(engine)
    await using oldStore = await emptyStore(engine)
    await using now = await open(ourStore.url, { timeout: '1m' })
    await using then = await old.open(oldStore.url, { timeout: '1m', compatibility: '0.7' })
    const [ours, peer] = [ourThreeSteps(now), ourThreeSteps(then)]
    for (const callers of [1, 50]) {
      const of = await inTurn([ours, peer], callers, seconds, rounds)
      const sides = { ours: of(ours, 'perSecond'), peer: of(peer, 'perSecond') }
      const name = `${engine}: three steps, ${callers} at once / 0.7`
      figures.push({ name, unit: '1/s', better: 'more', ...sides, goal: { must: 0.9 } })
    }
  }
  print(tableOfFigures(figures))
  const setup = { ours: 'this version', peer: 'release 0.7', figures: figures.map(reportOf) }
  return { area: 'workflows-release', ...headlineOf(figures[3]), unit: 'workflows/s', setup }
}
