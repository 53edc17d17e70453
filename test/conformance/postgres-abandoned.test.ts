import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import type { CallOptions, Store } from '../../src/core/contracts/store.ts'
import { Calls } from '../../src/engines/polling/calls.ts'
import type { PostgresStoreOptions } from '../../src/engines/postgres/options.ts'
import { placeOf } from '../../src/engines/postgres/place.ts'
import { PostgresConnection, type Statement } from '../../src/engines/postgres/postgres-connection.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable, urlAt } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const put = (store: Store, key: string, options?: CallOptions) =>
  store.txn({ then: [{ op: 'put', key, value: new Uint8Array(1) }] }, options)
const read = { text: 'select 1 as one' }
const write = { text: 'select puts()', commitsMidway: true }

describe.skipIf(postgresUnavailable() ?? bouncerUnavailable())('an abandoned PostgreSQL statement', () => {
  let server: PostgresServer
  let bouncer: PgBouncer
  let admin: pg.Client

  beforeAll(async () => {
    server = await PostgresServer.start({ autovacuum: 'off' })
    bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
    admin = new pg.Client(server.url)
    await admin.connect()
  })

  afterAll(async () => {
    await admin?.end()
    await bouncer?.stop()
    await server?.stop()
  })

  /** Leaves out the store's background work. */
  async function waitingFor(event: 'Lock' | 'SyncRep'): Promise<number[]> {
    const text = `select pid from pg_stat_activity where $1 in (wait_event_type, wait_event) and query ~ 'puts|keep_alive'`
    return (await admin.query<{ pid: number }>(text, [event])).rows.map(({ pid }) => pid)
  }

  async function opened(options: PostgresStoreOptions): Promise<Store> {
    const store = await openPostgresStore(world, { timeoutMs: waitTimeoutMs, ...options })
    onTestFinished(() => store.close())
    await put(store, 'first')
    await expect.poll(async () => (await admin.query('select from althing.epoch')).rowCount).toBe(1)
    return store
  }

  function poolAt(connectionString: string, config?: pg.PoolConfig): pg.Pool {
    const pool = new pg.Pool({ connectionString, max: 4, ...config }).on('error', () => {})
    onTestFinished(() => pool.end())
    return pool
  }

  /** Commits start to wait once the checkpointer has read the setting. */
  async function loseStandby(): Promise<void> {
    onTestFinished(() => server.set('synchronous_standby_names', ''))
    await server.set('synchronous_standby_names', 'away')
    await admin.query('checkpoint')
  }

  async function lockLeases(): Promise<void> {
    const holder = new pg.Client(server.url)
    await holder.connect()
    onTestFinished(() => holder.end())
    await holder.query('begin; select from althing.leases for update')
  }

  async function abandonAt(event: 'Lock' | 'SyncRep', call: (options: CallOptions) => Promise<unknown>) {
    const leaving = new AbortController()
    const before = (await waitingFor(event)).length
    const calling = call({ signal: leaving.signal })
    await expect.poll(() => waitingFor(event)).toHaveLength(before + 1)
    leaving.abort()
    await expect(calling).rejects.toMatchObject({ code: 'aborted' })
  }

  describe.each<[string, () => PostgresStoreOptions]>([
    ["on the store's pool", () => ({ url: server.url })],
    ["on the application's pool", () => ({ pool: poolAt(server.url) })],
    ['behind PgBouncer', () => ({ url: bouncer.url })],
  ])('%s', (_, options) => {
    test('is cancelled while it waits for a lock, and the same statement of another caller is not', async () => {
      const store = await opened(options())
      const { lease } = await store.grantLease({ ttlMs: 600_000 })
      await lockLeases()
      store.keepLeaseAlive(lease).catch(() => {})
      await expect.poll(() => waitingFor('Lock')).toHaveLength(1)
      const other = await waitingFor('Lock')
      await abandonAt('Lock', (call) => store.keepLeaseAlive(lease, call))
      await expect.poll(() => waitingFor('Lock'), { timeout: waitTimeoutMs / 4 }).toEqual(other)
    })

    test('keeps waiting for the standby, and later writes leave connections for renewals', async () => {
      const store = await opened(options())
      const { lease } = await store.grantLease({ ttlMs: 600_000 })
      await loseStandby()
      await abandonAt('SyncRep', (call) => put(store, 'stalled', call))
      const stalled = await waitingFor('SyncRep')
      const refusal = {
        code: 'unavailable',
        outcome: 'none',
        message: expect.stringContaining('standby') as string,
      }
      await expect
        .poll(() => put(store, 'later', { timeoutMs: 300 }).catch((error: unknown) => error))
        .toMatchObject(refusal)
      await store.keepLeaseAlive(lease)
      expect(await waitingFor('SyncRep')).toContain(stalled[0])
      await server.set('synchronous_standby_names', '')
      await put(store, 'later')
    })

    test('is not acknowledged when an administrator cancels its wait for the standby', async () => {
      const store = await opened(options())
      await loseStandby()
      const result = put(store, 'cancelled').catch((error: unknown) => error)
      await expect.poll(() => waitingFor('SyncRep')).toHaveLength(1)
      await admin.query('select pg_cancel_backend($1)', await waitingFor('SyncRep'))
      expect(await result).toMatchObject({ code: 'timeout', outcome: 'unknown' })
    })
  })

  /** Runs single statements on a pool of four, without a store's background work, while the standby is away. */
  async function withoutStandby() {
    await (await opened({ url: server.url })).close()
    await admin.query(
      `create table if not exists notes ();
      create or replace function puts() returns void language sql as 'insert into notes select'`,
    )
    const connection = new PostgresConnection({
      world,
      pool: poolAt(server.url),
      place: placeOf('althing'),
      usesNames: true,
    })
    onTestFinished(() => connection.close())
    const calls = new Calls(world, connection, waitTimeoutMs)
    const run = (statement: Statement, options: CallOptions = {}) =>
      calls.repeat(options, (attempt) => calls.run(() => statement, attempt))
    await run(read)
    await loseStandby()
    return run
  }

  test('keeps the last connection from background work, while other commits have yet to time out', async () => {
    const run = await withoutStandby()
    for (let i = 0; i < 2; i++) run({ text: 'select puts() as earlier' }).catch(() => {})
    await expect.poll(() => waitingFor('SyncRep')).toHaveLength(2)
    await abandonAt('SyncRep', (call) => run(write, call))
    const sweep = { text: 'select "althing".mark_and_compact(1, 1)' }
    await expect
      .poll(() => run({ ...read, commitsMidway: true }, { timeoutMs: 200 }).catch(String))
      .toContain('standby')
    await expect(run(sweep, { timeoutMs: 500 })).rejects.toThrow()
    expect((await admin.query(`select from pg_stat_activity where wait_event = 'SyncRep'`)).rowCount).toBe(3)
    expect(await run(read)).toEqual([{ one: 1 }])
  })

  test('makes room for reads when stalled commits have filled the pool', async () => {
    const run = await withoutStandby()
    const leaving = new AbortController()
    const writes = Promise.allSettled([1, 2, 3, 4].map(() => run(write, { signal: leaving.signal })))
    await expect.poll(() => waitingFor('SyncRep')).toHaveLength(4)
    leaving.abort()
    await writes
    expect(await run(read)).toEqual([{ one: 1 }])
    for (const later of [write, { text: 'select "althing".mark_and_compact(1, 1)' }])
      await expect(run(later, { timeoutMs: 200 })).rejects.toThrow()
    expect(await waitingFor('SyncRep')).toHaveLength(4)
    expect(await run({ text: `select * from "althing".flushed_gets('{a}')` })).toHaveLength(1)
  })

  test("is cancelled after the pool's own query_timeout", { tags: 'long' }, async () => {
    const store = await opened({ pool: poolAt(server.url, { query_timeout: 2_000 }) })
    const { lease } = await store.grantLease({ ttlMs: 600_000 })
    await lockLeases()
    store.keepLeaseAlive(lease).catch(() => {})
    await expect.poll(() => waitingFor('Lock')).toHaveLength(1)
    const [first] = await waitingFor('Lock')
    await expect.poll(() => waitingFor('Lock')).not.toContain(first)
  })

  test('keeps its connection while a full pooler cannot be asked', { tags: 'long' }, async () => {
    const small = await PgBouncer.start(server, 'pool_mode = transaction\ndefault_pool_size = 1')
    onTestFinished(() => small.stop())
    const store = await opened({ url: small.url })
    await loseStandby()
    await abandonAt('SyncRep', (call) => put(store, 'stalled', call))
    for (let i = 0; i < 8; i++) await expect(put(store, 'later', { timeoutMs: 1_000 })).rejects.toThrow()
    expect([...(await waitingFor('SyncRep')), ...(await waitingFor('Lock'))]).toHaveLength(1)
  })

  test.each(['a silent network', 'a dead server'])('frees its connection after %s', async (fault) => {
    const proxy = await TcpProxy.start(server.address)
    onTestFinished(() => proxy.close())
    const pool = poolAt(urlAt(proxy.address), { idleTimeoutMillis: 0 })
    const store = await opened({ pool })
    await Promise.all([1, 2, 3, 4].map(() => store.leases()))
    let closed = 0
    pool.on('remove', () => closed++)
    proxy.leaveHalfOpen()
    proxy.refuses = fault === 'a dead server'
    await Promise.allSettled([1, 2, 3, 4].map(() => store.leases({ timeoutMs: 100 })))
    await expect.poll(() => closed).toBeGreaterThan(0)
    proxy.refuses = false
    await store.leases()
  })
})
