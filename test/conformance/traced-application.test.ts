import { createServer, get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { createClient } from '@redis/client'
import { count, open, type OpenOptions, trace } from 'althing'
import { serveConsole } from 'althing/console'
import { createMiddleware } from 'althing/express'
import express from 'express'
import { Redis } from 'ioredis'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import type { Explanation } from '../../src/blocks/telemetry/analysis/bottleneck.ts'
import type { RouteReport } from '../../src/blocks/telemetry/analysis/routes.ts'
import type { Span } from '../../src/blocks/telemetry/tracing/span.ts'
import { currentTrace } from '../../src/core/contracts/tracing.ts'
import { listening } from '../../src/frameworks/web-servers.test-support.ts'
import { isOnPath } from '../engines/servers/is-on-path.ts'
import { startMariadb } from '../engines/servers/mariadb-server.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'

/** An application and its separate console. Closing the application sends everything. */
async function start(traces: Exclude<OpenOptions['traces'], boolean> = { share: 1 }, store = 'memory:') {
  const monitor = await open('memory:')
  const { url } = await serveConsole({ althing: monitor, listen: '127.0.0.1:0', alerts: false })
  const althing = await open(store, {
    logs: true,
    traces: { service: 'shop', to: url, ...traces },
  })
  onTestFinished(() => althing.close().then(() => monitor.close()))
  const api = async <T>(path: string) => (await (await fetch(`${url}api/v1/${path}`)).json()) as T
  const traceOf = async (query: string) => {
    const [found] = await api<Span[]>(`traces?${query}`)
    return await api<{ traceId: string; spans: Span[]; explanation: Explanation }>(`traces/${found?.traceId}`)
  }
  return { althing, url, api, traceOf }
}

async function serve(handler: Parameters<typeof createServer>[1]): Promise<string> {
  const server = await listening(createServer(handler))
  onTestFinished(async () => void (await server.close()))
  return server.url
}

const request = (url: string) =>
  new Promise((resolve) => get(url, (reply) => reply.resume().on('end', resolve)).on('error', resolve))
const callsIn = ({ spans }: { spans: Span[] }) =>
  spans
    .filter(({ kind, name }) => kind === 'client' && name !== 'connect')
    .map(({ name, attributes }) => attributes['db.query.text'] ?? name)

test.each(['tail', 'head'] as const)(
  'with %s sampling, a separate console counts every request of a route',
  async (sampling) => {
    const { althing, api } = await start({ sampling, share: 0.01 })
    const items = express
      .Router()
      .get('/items/:id', ({ params }, reply, next) =>
        Number(params.id) % 20 ? reply.end() : next(new Error('no')),
      )
    const url = await serve(
      express()
        .use(createMiddleware({ althing, shedLoad: false }))
        .use('/shops/:shop', items),
    )
    for (let i = 0; i < 100; i++) await request(`${url}/shops/${i}/items/${i}`)
    count('orders', 2)
    await althing.close()
    const rows = (await api<RouteReport[]>('latency?since=10m')).filter(({ route }) =>
      route.startsWith('GET'),
    )
    expect(rows).toMatchObject([
      { route: 'GET /shops/:id/items/:id', requests: 100, failed: 5, isSampled: false },
    ])
    expect(await api('figures')).toMatchObject([{ name: 'orders', total: 2 }])
    expect(await api('latency/comparison')).toMatchObject({ isCompared: false, changes: [] })
  },
)

test('work has named waits, metrics and log lines, and its id finds its trace', async () => {
  const { althing, url, api, traceOf } = await start()
  const users = althing.actors.open('users', { state: {}, methods: { slow: () => sleep(300) } })
  await users.host()
  const mails = althing.queues.open('mails', { backoff: { first: 600, max: 600 } })
  mails.process(({ attempt }) => (attempt === 1 ? Promise.reject('busy') : 'sent'))
  const order = althing.workflows.open('order', (workflow) => workflow.sleep('cool off', '3s'))
  const policy = althing.resilience.policy('bank', { bulkhead: { calls: 1, queue: 1, wait: '1m' } })
  await Promise.all([
    users.call('ada', 'slow'),
    policy.run(() => sleep(300)),
    trace('call', () => users.call('ada', 'slow')),
    trace('guarded', () => policy.run(() => 1)),
    trace('mail', async () => await (await mails.add(1, { id: 'm-1' })).result()),
    trace('buy', () => order.run(null, { id: 'A-1042' })),
  ])
  await althing.close()
  for (const [query, kind] of Object.entries({
    'id=ada': 'mailbox',
    'operation=guarded': 'limit',
    'id=m-1': 'retry',
    'id=A-1042': 'sleep',
  }))
    expect((await traceOf(query)).explanation.waits.map((wait) => wait.kind)).toContain(kind)
  expect(await api('logs?text=busy')).toMatchObject([{ traceId: (await traceOf('id=m-1')).traceId }])
  expect((await (await fetch(`${url}metrics`)).text()).split('\n')).toEqual(
    expect.arrayContaining([
      'althing_app_jobs_total{service="shop",queue="mails",outcome="failed"} 1',
      'althing_app_workflows_total{service="shop",workflow="order",outcome="succeeded"} 1',
      'althing_app_actor_call_seconds_count{service="shop",method="users.slow"} 2',
    ]),
  )
})

test.skipIf(postgresUnavailable())(
  "a run in PostgreSQL's tables stays in its starter's trace",
  { tags: 'long' },
  async () => {
    const server = await PostgresServer.start()
    onTestFinished(() => server.stop())
    const { althing, traceOf } = await start({ share: 1 }, server.url)
    const order = althing.workflows.open('order', async (workflow) => {
      await workflow.step('charge', () => {})
      await workflow.sleep('cool off', '3s')
      await workflow.step('ship', () => {})
    })
    // The first run may come before the worker can hold runs without a job.
    const ids = ['first', 'second']
    for (const id of ids) await trace('buy', () => order.run(null, { id }))
    await althing.close()
    for (const id of ids) {
      const { spans, explanation } = await traceOf(`id=${id}`)
      const names = spans.map(({ name }) => name).filter((name) => /^buy$|\.step$/.test(name))
      expect(names).toEqual(['buy', 'althing.transactions.step', 'althing.transactions.step'])
      expect(explanation.waits.map((wait) => wait.kind)).toContain('sleep')
    }
  },
)

test("only the body of a topic's loop is in the publisher's trace", async () => {
  const { althing } = await start()
  const topic = althing.topics.open<string | undefined>('orders')
  const publish = () => trace('checkout', () => topic.publish(currentTrace()?.traceId))
  await Promise.all([publish(), publish()])
  const consuming = (async () => {
    for await (const { data, offset } of topic.consume('billing')) {
      await sleep(1)
      expect(currentTrace()?.traceId).toBe(data ?? expect.unreachable())
      if (offset === 1) break
    }
    return currentTrace()
  })()
  expect([await consuming, currentTrace()]).toEqual([undefined, undefined])
})

const hungUp = expect.stringContaining('hang up')
test('requests of node:http are spans with their paths', async () => {
  const { althing, traceOf } = await start()
  let hasHeader = false
  const url = await serve(({ headers, url: path }, reply) => {
    hasHeader = 'traceparent' in headers
    return path === '/broken' ? reply.destroy() : reply.end()
  })
  await trace('pay', () => request(`${url}/pay?secret`).then(() => request(`${url}/broken`)))
  await althing.close()
  const { spans } = await traceOf('operation=pay')
  expect(spans.slice(1).map(({ attributes, error }) => ({ path: attributes['url.path'], error }))).toEqual([
    { path: '/pay' },
    { path: '/broken', error: hungUp },
  ])
  expect(hasHeader).toBe(!process.version.startsWith('v20.'))
})

test.skipIf(postgresUnavailable())(
  'pooled queries of pg stay in their own requests, and an N+1 loop is named',
  async () => {
    const server = await PostgresServer.start()
    const pool = new pg.Pool({ connectionString: server.url, max: 1 })
    onTestFinished(() => pool.end().then(() => server.stop()))
    const { althing, api, traceOf } = await start({ share: 1, pg })
    await Promise.all(
      ['first', 'second'].map((name) =>
        trace(name, () => pool.query(`select 'secret' as ${name}, $1`, ['secret'])),
      ),
    )
    const client = await pool.connect()
    await expect(trace('wrong', () => client.query(`select 'secret'::int`))).rejects.toThrow('secret')
    client.release()
    const list = async (items: number) => {
      for (let i = 0; i < 20; i++)
        await trace('list', () =>
          Promise.all(Array.from({ length: items }, (_, id) => pool.query(`select ${id} as item`))),
        )
      await sleep(20)
    }
    await list(1)
    const sinceMs = Date.now() - 10
    await list(8)
    await althing.close()
    expect(callsIn(await traceOf('operation=second'))).toEqual(['pool.connect', 'select ? as second, ?'])
    expect((await traceOf('operation=wrong')).spans[1]?.error).toBe('error 22P02')
    expect(await api(`latency/changes?sinceMs=${sinceMs}`)).toContainEqual(
      expect.objectContaining({ change: 'repeated', by: 'postgresql', subject: 'select ? as item' }),
    )
  },
)

test.skipIf(!isOnPath('mariadbd'))('pooled queries of mysql2 stay in their own requests', async () => {
  const server = await startMariadb()
  onTestFinished(() => server.stop())
  const { althing, traceOf } = await start()
  const names = Array.from({ length: 14 }, (_, i) => `user${i}x`)
  await Promise.all(
    names.map((name) => trace(name, () => server.pool.query(`select ? as ${name}`, ['secret']))),
  )
  await althing.close()
  for (const name of names)
    expect(callsIn(await traceOf(`operation=${name}`))).toEqual(['pool.connect', `select ? as ${name}`])
})

test.skipIf(redisUnavailable())(
  'commands of both Redis clients are spans, without keys or values',
  async () => {
    const server = await RedisServer.start()
    const { althing, traceOf } = await start()
    const [io, client] = [new Redis(server.url), await createClient({ url: server.url }).connect()]
    onTestFinished(() => Promise.all([io.quit(), client.close()]).then(() => server.stop()))
    await io.ping()
    expect(await trace('cart', () => io.set('secret', 'secret').then(() => client.get('secret')))).toBe(
      'secret',
    )
    await althing.close()
    const found = await traceOf('operation=cart')
    expect(callsIn(found)).toEqual(['SET', 'GET'])
    expect(JSON.stringify(found)).not.toContain('secret')
  },
)
