import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { migratePostgres, openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { SegmentIds } from '../../src/blocks/ids/segment-ids.ts'
import { wasLost } from '../../src/core/block/lost-key.ts'
import type { ClaimedJob, JobStore } from '../../src/core/contracts/job-store.ts'
import type { Store, WatchBatch } from '../../src/core/contracts/store.ts'
import { plugin as checkServer } from '../../src/engines/postgres/postgres-checks.ts'
import type { PostgresClient } from '../../src/engines/postgres/library.ts'
import { placeOf } from '../../src/engines/postgres/place.ts'
import { Timeline } from '../../src/engines/postgres/timeline.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { LoopThreads } from '../engines/loop-threads.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable, urlAt } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const logged: string[] = []
const nodeWorld = createNodeWorld({ dataFolder: '.', logger: { log: (_, text) => void logged.push(text) } })
const world = { ...nodeWorld, threads: new LoopThreads(nodeWorld) }
const ttlMs = 600_000
const undo: (() => Promise<unknown>)[] = []
let primary: PostgresServer
let standby: PostgresServer

const put = async (store: Store, key: string, lease?: number): Promise<number> =>
  (await store.txn({ then: [{ op: 'put', key, value: new Uint8Array(1), lease }] })).revision

async function addAndClaim(jobs: JobStore): Promise<ClaimedJob> {
  const add = { type: 'add', queue: 'q', jobs: [{ body: '' }] } as const
  await jobs.run([{ commands: [add, { type: 'claim', queue: 'q', worker: 'w', most: 1 }] }])
  return (await jobs.list('q', { state: 'active', limit: 1, isDescending: true })).jobs[0] as ClaimedJob
}

async function firstId(store: Store): Promise<bigint> {
  await using ids = new SegmentIds({ store, world }, 'invoices', { step: 10 })
  return await ids.nextAsync({ timeout: waitTimeoutMs })
}

/** A store of a role that can only read and write rows. */
async function limitedStore(url: string, schema: string): Promise<Store> {
  await migratePostgres(world, { url: primary.url, schema })
  await primary.query(
    `grant usage on schema ${schema} to app; grant select, insert, update, delete on all tables in schema ${schema} to app`,
  )
  const options = { url: url.replace('postgres@', 'app@'), schema, migrate: false, timeoutMs: waitTimeoutMs }
  const store = await openPostgresStore(world, options)
  undo.push(() => store.close())
  return store
}

/** Writes what the standby gets. The function that it returns writes what the standby misses. */
async function prepare(store: Store) {
  const jobs = (await store.openJobs?.()) as JobStore
  const { lease: replicatedLease } = await store.grantLease({ ttlMs })
  const replicated = await put(store, 'held', replicatedLease)
  await addAndClaim(jobs)
  await firstId(store)
  const heard: WatchBatch[] = []
  const watching = async (): Promise<void> => {
    for await (const batch of store.watch({ key: 'lost', fromRevision: 1 })) heard.push(batch)
  }
  watching().catch(() => {})
  return async () => {
    const { lease } = await store.grantLease({ ttlMs })
    const revision = await put(store, 'lost', lease)
    const job = await addAndClaim(jobs)
    const id = await firstId(store)
    await vi.waitUntil(() => heard.at(-1)?.kind === 'events', waitTimeoutMs)
    return { store, jobs, heard, replicated, replicatedLease, lease, revision, job, id }
  }
}

/** The only connection to a store of its own. The function that it returns reads the revision. */
async function loneConnection(url: string): Promise<() => Promise<unknown>> {
  await (await openPostgresStore(world, { url: primary.url, schema: 'lone' })).close()
  const connection = new pg.Client(url)
  await connection.connect()
  undo.push(() => connection.end())
  const [client, timeline] = [connection as unknown as PostgresClient, new Timeline(world, placeOf('lone'))]
  await timeline.adopt(client)
  return async () =>
    (await timeline.query(client, { text: 'select revision from lone.meta' }))[0]?.['revision']
}

const names = ['direct', 'pooled', 'believed_synchronous'] as const
const untilStandbys = (count: number): Promise<unknown> =>
  vi.waitUntil(
    async () => (await primary.query('select from pg_stat_replication')).length === count,
    waitTimeoutMs,
  )
const doctor = async (url: string): Promise<string> => JSON.stringify(await checkServer(url, world))

describe.skipIf((postgresUnavailable() ?? bouncerUnavailable()) !== undefined)('a lagging standby', () => {
  let scenes: Awaited<ReturnType<Awaited<ReturnType<typeof prepare>>>>[]
  let reports: Record<'alone' | 'pooled', string>
  let loneRevision: () => Promise<unknown>
  let forgottenToken: number
  const tokenAt = async (url: string): Promise<number> => {
    await using althing = await open(url, { world, timeout: waitTimeoutMs })
    return (await althing.locks.acquire('payout')).token
  }

  beforeAll(async () => {
    primary = await PostgresServer.start()
    undo.push(() => primary.stop())
    await primary.query('create role app login')
    const alone = await doctor(primary.url)
    standby = await primary.standby()
    const proxy = await TcpProxy.start(primary.address)
    const bouncer = await PgBouncer.start(proxy, 'pool_mode = transaction\nserver_login_retry = 0')
    undo.push(() => Promise.all([bouncer.stop(), proxy.close(), standby.stop()]))
    await untilStandbys(1)
    reports = { alone, pooled: await doctor(bouncer.url.replace('postgres@', 'app@')) }
    await tokenAt(primary.url)
    loneRevision = await loneConnection(bouncer.url)
    await loneRevision()
    const urlOf = (name: string): string => (name === 'pooled' ? bouncer.url : urlAt(proxy.address))
    const writers = await Promise.all(
      names.map(async (name) => prepare(await limitedStore(urlOf(name), name))),
    )
    await primary.query(
      `update believed_synchronous.sessions set reply = '{"isSynchronous": true}' where used_at = 'infinity'; create table replicated ()`,
    )
    await vi.waitFor(() => standby.query('table replicated'), waitTimeoutMs)
    await standby.set('primary_conninfo', '')
    await untilStandbys(0)
    scenes = await Promise.all(writers.map((write) => write()))
    forgottenToken = await tokenAt(primary.url)
    await standby.query('select pg_promote()')
    // The pooler's clients keep their connections.
    proxy.target = standby.address
    await primary.kill()
  })

  afterAll(async () => {
    for (const step of undo.toReversed()) await step()
  })

  test('has left a record of its lost revisions that later versions must read', async () => {
    const store = await openPostgresStore(world, { url: standby.url, schema: 'stored' })
    undo.push(() => store.close())
    await standby.query(
      `update stored.sessions set reply = reply || '{"lost": "[5,9)"}' where used_at = 'infinity'`,
    )
    const answers = await Promise.all([4, 5, 8, 9].map(async (each) => await store.control?.hasLost?.(each)))
    expect(answers).toEqual([false, true, true, false])
  })

  test('weakens the declared guarantees, with a warning and with advice from the doctor', () => {
    for (const { store } of scenes)
      expect(store.capabilities).toMatchObject({ linearizable: false, leaseSurvivesFailover: false })
    expect(logged.join()).toMatch(/asynchronous standby.*lock runs on a server that can lose/)
    expect(reports.alone).not.toContain('advice')
    expect(reports.pooled).toMatch(/synchronous_standby_names.*grant usage.*pool_mode/)
  })

  test('repeats no token, though no client outlives its promotion', async () => {
    expect(await tokenAt(standby.url)).toBeGreaterThan(forgottenToken)
  })

  test('is noticed on a connection that the pooler keeps open', async () => {
    expect(await loneRevision()).toBeGreaterThan(1_000_000_000)
  })

  describe.each(names)('once promoted, %s', (name) => {
    const scene = () => scenes[names.indexOf(name)] as (typeof scenes)[number]

    test('repeats no job id, delivery, lease or revision', async () => {
      const { store, jobs, job, lease, revision } = scene()
      const next = await addAndClaim(jobs)
      expect(next.id).not.toBe(job.id)
      expect(next.delivery).toBeGreaterThan(job.delivery)
      expect((await store.grantLease({ ttlMs })).lease).toBeGreaterThan(lease)
      expect(await put(store, 'new')).toBeGreaterThan(revision)
    })

    test('skips the block of ids that it has lost, once', async () => {
      const { store, id } = scene()
      expect([id, await firstId(store), await firstId(store)]).toEqual([11n, 1_021n, 1_031n])
    })

    test('tells a lost key from one that it has had', async () => {
      const { store, revision, replicated } = scene()
      expect(await wasLost(store, { key: 'lost', modRevision: revision }, {})).toBe(true)
      expect(await wasLost(store, { key: 'held', modRevision: replicated }, {})).toBe(false)
      expect(await store.control?.hasLost?.(await put(store, 'later'))).toBe(false)
    })

    test('renews no earlier lease, but keeps its keys for their time', async () => {
      const { store, lease, replicatedLease } = scene()
      for (const each of [lease, replicatedLease])
        await expect(store.keepLeaseAlive(each)).rejects.toMatchObject({ code: 'lease-not-found' })
      const { kvs, revision } = await store.range({ key: 'held' })
      expect((await store.range({ key: 'held', revision })).kvs).toEqual(kvs)
      expect((await store.leases())[0]).toMatchObject({ lease: kvs[0]?.lease, keys: ['held'] })
    })

    test('resyncs running and resumed watches, and says that job events are missed', async () => {
      const { store, jobs, heard, revision } = scene()
      await expect.poll(() => heard.at(-1)).toMatchObject({ kind: 'resync', kvs: [] })
      const kinds: string[] = []
      for await (const { kind } of store.watch({ key: 'lost', fromRevision: revision + 1 }))
        if (kinds.push(kind) === 2) break
      for await (const { kind } of jobs.events('q', { after: '1-1' })) if (kinds.push(kind) === 4) break
      expect(kinds).toEqual(['created', 'resync', 'watching', 'missed'])
    })
  })

  test('still clears the history, past the skipped revisions', async () => {
    const { store } = scenes[0] as (typeof scenes)[number]
    await put(store, 'twice')
    await store.compact(await put(store, 'twice'))
    const versions = async (): Promise<unknown> => {
      await standby.query(`update direct.purge set target_at = '-infinity'`)
      await store.compact(1)
      return await standby.query(`select from direct.history where key = 'twice'`)
    }
    await expect.poll(versions).toHaveLength(1)
  })

  test('serves a role that may only read, and one that cannot see the timeline', async () => {
    await standby.query(`create role reader login; grant usage on schema direct to reader;
      grant select on all tables in schema direct to reader; revoke execute on function pg_walfile_name from public;
      revoke select on pg_stat_replication, pg_database from public; revoke execute on function pg_control_system from public`)
    const revisions = new Set<number>()
    for (const role of ['postgres', 'reader', 'app', 'postgres']) {
      await using althing = await open(`postgres://${role}@${standby.address}/postgres?schema=direct`, {
        world,
      })
      revisions.add((await althing.raw.range({ key: 'held' })).revision)
    }
    expect(revisions.size).toBe(1)
  })
})
