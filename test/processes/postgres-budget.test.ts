import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { openPostgresStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'

describe.skipIf(postgresUnavailable() ?? bouncerUnavailable())('a PostgreSQL client', () => {
  let server: PostgresServer
  let admin: pg.Pool
  beforeAll(async () => {
    server = await PostgresServer.start({ logging_collector: 'on', log_line_prefix: '%a ' })
    admin = new pg.Pool({ connectionString: server.url }).on('error', () => {})
  })
  afterAll(() => admin.end().then(() => server.stop()))

  async function opened(url: string): Promise<Althing> {
    const althing = await open(url, { timeout: '5m' })
    onTestFinished(() => althing.close())
    return althing
  }

  const connections = async (name: string, condition = 'true') =>
    (await admin.query(`select from pg_stat_activity where application_name = $1 and ${condition}`, [name]))
      .rowCount

  /** Makes reads take every connection that they can get. Returns a function that lets them finish. */
  async function exhaust(
    store: Althing['raw'],
    name: string,
    blocked: number,
  ): Promise<() => Promise<unknown>> {
    const holder = await admin.connect()
    onTestFinished(() => holder.release(true))
    await holder.query('begin; lock althing.keys')
    const reads = Promise.all(Array.from({ length: 12 }, () => store.range({ key: 'a', end: 'b' })))
    await expect.poll(() => connections(name, `wait_event_type = 'Lock'`)).toBe(blocked)
    return () => holder.query('commit').then(() => reads)
  }

  test.for([
    ['smallest', '&maxConnections=3', 1, 3],
    ['default', '', 2, 4],
  ] as const)(
    'runs its blocks and renews leases within the %s budget',
    async ([name, parameter, blocked, total]) => {
      const althing = await opened(`${server.url}?application_name=${name}${parameter}`)
      const heard = new Set<string>()
      await althing.bus.subscribe<string>(name, ({ data }) => void heard.add(data))
      const queue = althing.queues.open<string>(name)
      queue.process(({ data }) => void heard.add(data))
      await Promise.all([queue.add('job'), althing.bus.publish(name, 'message')])
      await expect.poll(() => heard.size).toBe(2)
      // Its tables are created while two connections listen.
      await althing.topics.open(name).publish(1)
      await althing.locks.acquire(name, { ttl: '9s' })

      const finish = await exhaust(althing.raw, name, blocked)
      const deadlines = async () =>
        (await admin.query('select expires_at from althing.store_leases order by id')).rows
      await expect.poll(deadlines).not.toEqual(await deadlines())
      await expect.poll(() => connections(name)).toBe(total)
      await finish()
    },
  )

  test('keeps a connection for renewals that no thread can make, and closes it', async () => {
    const world = createNodeWorld({ dataFolder: '.' })
    const config = {
      connectionString: server.url,
      application_name: 'loop',
      password: () => '',
      idleTimeoutMillis: 0,
    }
    const store = await openPostgresStore(world, { config, maxConnections: 3, timeoutMs: 300_000 })
    onTestFinished(() => store.close())
    const { lease } = await store.grantLease({ ttlMs: 600_000 })
    const finish = await exhaust(store, 'loop', 2)
    await store.keepLeaseAlive(lease)
    await expect.poll(() => connections('loop')).toBe(3)
    await finish()
    await store.close()
    await expect.poll(() => connections('loop')).toBe(0)
  })

  test('finishes a statement on the listening connection after the last watch has ended', async () => {
    const { raw } = await opened(`${server.url}?application_name=lent`)
    const watch = raw.watch({ key: 'a' })[Symbol.asyncIterator]()
    await watch.next()
    const finish = await exhaust(raw, 'lent', 3)
    await watch.return?.()
    await sleep(200)
    // A statement whose connection was closed would stay in the server, beside its retry.
    await expect.poll(() => connections('lent')).toBe(3)
    await finish()
  })

  test('keeps hearing the bus while no connection is free for its echo', { tags: 'long' }, async () => {
    const { bus, raw } = await opened(`${server.url}?application_name=echo&maxConnections=3`)
    const heard: unknown[] = []
    await bus.subscribe('echo', ({ data }) => void heard.push(data))
    const other = await opened(server.url)
    await other.bus.publish('echo', 1)
    const finish = await exhaust(raw, 'echo', 1)
    // Echoes are due every 10 s.
    await sleep(14_000)
    await other.bus.publish('echo', 2)
    await expect.poll(() => heard).toEqual([1, 2])
    await finish()
  })

  test.for(['2', 'many', ''])("refuses maxConnections='%s' in a URL", async (text) => {
    await expect(opened(`${server.url}?maxConnections=${text}`)).rejects.toThrow('maxConnections is')
  })

  test('idles on 8 statements a second behind a pooler, and still finds all work', { tags: 'long' }, async ({
    annotate,
  }) => {
    const bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
    onTestFinished(() => bouncer.stop())
    const althing = await opened(`${bouncer.url}?application_name=idle`)
    const heard = new Set<unknown>()
    for (const name of ['a', 'b']) althing.queues.open(name).process(({ data }) => void heard.add(data))
    const topic = althing.topics.open('c')
    await topic.publish('first')
    const reading = (async () => {
      for await (const { data } of topic.read()) if (data === 'last') return
    })()
    await server.set('log_statement', 'all')
    const statements = async (): Promise<number> => {
      const { rows } = await admin.query<{ log: string }>('select pg_read_file(pg_current_logfile()) as log')
      return rows[0]?.log.match(/^idle LOG/gm)?.length ?? 0
    }
    await sleep(5_000)
    // A slow machine only lowers the rate.
    const fromMs = performance.now()
    const before = await statements()
    await sleep(15_000)
    const rate = (((await statements()) - before) * 1_000) / (performance.now() - fromMs)
    await annotate(`${rate.toFixed(1)} statements a second`)
    expect(rate).toBeGreaterThan(0)
    expect(rate).toBeLessThanOrEqual(8)

    const other = await opened(server.url)
    await Promise.all([other.queues.open('b').add('job'), other.topics.open('c').publish('last'), reading])
    const { lease } = await other.raw.grantLease({ ttlMs: 3_000 })
    await other.close()
    await expect.poll(() => [...heard]).toEqual(['job'])
    await expect
      .poll(async () => (await althing.raw.leases()).some((each) => each.lease === lease))
      .toBe(false)
  })
})
