// Prints the table of docs/guides/slow-work.md: the seconds from a kill until another process has the work.
import { afterAll, expect, test } from 'vitest'
import { bouncerUnavailable, PgBouncer } from '../../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../../engines/servers/redis-server.ts'
import { Child, fixture, killAllChildren } from '../support/child.ts'
import { inContainer, lacksContainers } from '../support/container.ts'
import { pause } from '../support/eventually.ts'

const lacks = postgresUnavailable() ?? bouncerUnavailable() ?? redisUnavailable()
const script = fixture('busy-holder')
const places: Record<string, (url: string) => Child> = {
  'same machine': (url) => Child.script(script, [url]),
  'another machine': (url) => inContainer(script, [url]),
  "another, `maxOutage: '5s'`": (url) => inContainer(script, [url, JSON.stringify({ maxOutage: '5s' })]),
}

afterAll(killAllChildren)

/** The later of the job and the step. */
async function secondsUntilResumed(start: () => Child): Promise<number> {
  const holder = start()
  await holder.event({ event: 'marked' })
  const survivor = start()
  await survivor.event({ event: 'waiting' })
  await pause(10_000)
  const killedMs = Date.now()
  await holder.kill()
  const resumed = await Promise.all(['job', 'step'].map((event) => survivor.event({ event })))
  await survivor.kill()
  const delaysMs = resumed.map(({ atMs }) => Number(atMs) - killedMs)
  expect(Math.min(...delaysMs), 'the work stays with a living holder').toBeGreaterThanOrEqual(0)
  return Math.max(...delaysMs) / 1_000
}

test.skipIf(lacks !== undefined || lacksContainers)(
  'work resumes after a kill',
  async ({ onTestFinished }) => {
    const [postgres, redis] = await Promise.all([PostgresServer.start(), RedisServer.start(syncsAlways)])
    onTestFinished(async () => void (await Promise.all([postgres.stop(), redis.stop()])))
    const pooler = await PgBouncer.start(postgres, 'pool_mode = transaction')
    onTestFinished(() => pooler.stop())
    const stores = {
      PostgreSQL: `${postgres.url}?schema=direct`,
      'PostgreSQL behind PgBouncer': `${pooler.url}?schema=pooled`,
      Redis: `${redis.url}?prefix=case`,
    }
    const rows = Object.entries(stores).map(async ([name, url]) => {
      const times = Object.values(places).map((start, at) => secondsUntilResumed(() => start(url + at)))
      return [name, ...(await Promise.all(times)).map((seconds) => seconds.toFixed(1))]
    })
    const head = ['store', ...Object.keys(places)]
    const table = [head, head.map(() => '---'), ...(await Promise.all(rows))]
    console.log(table.map((cells) => `| ${cells.join(' | ')} |`).join('\n'))
  },
)
