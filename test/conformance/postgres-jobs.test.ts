import { randomUUID } from 'node:crypto'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { openShop } from '../../docs/examples/queue-postgres.ts'
import { migratePostgres, openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { openJobs } from '../../src/blocks/queues/adapters/open-jobs.ts'
import { SentStep } from '../../src/blocks/queues/adapters/postgres/job-steps.ts'
import { isAbsent, putJson } from '../../src/core/block/key-operations.ts'
import { fenceCompare } from '../../src/core/contracts/fenced-txn.ts'
import type { SqlTransaction } from '../../src/core/contracts/sql-jobs.ts'
import type { PostgresStoreOptions } from '../../src/engines/postgres/options.ts'
import { type Althing, open } from '../../src/index.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { waitFor } from '../levels/wait-for.ts'
import { lineCases } from './jobs/line-cases.ts'
import { recordCases } from './jobs/record-cases.ts'
import { hourMs, Scene } from './jobs/scene.ts'
import { QueueKeys } from '../../src/blocks/queues/queue-keys.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const isUnavailable = postgresUnavailable() !== undefined
const numbered = (length: number) => Array.from({ length }, (_, i) => ({ id: `j${i}`, body: '' }))
let server: PostgresServer
let pool: pg.Pool
let althing: Althing
let queues = 0

beforeAll(async () => {
  if (isUnavailable) return
  // A commit that does not wait stays off the disk for this long.
  server = await PostgresServer.start({ wal_writer_delay: '10s', synchronous_commit: 'off' })
  pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
  althing = await open(server.url, { world, timeout: '1m' })
})

afterAll(async () => {
  await althing?.close()
  await pool?.end()
  await server?.stop()
})

async function scene(options: PostgresStoreOptions = { url: server.url }, queue = `queue-${++queues}`) {
  const store = await openPostgresStore(world, { timeoutMs: 60_000, ...options })
  onTestFinished(() => store.close())
  const jobs = openJobs(store, world)
  return Object.assign(new Scene(store, jobs, queue), { sql: jobs.sql })
}

async function begin(isolation = 'read committed') {
  const client = await pool.connect()
  onTestFinished(() => client.release(true))
  await client.query(`begin isolation level ${isolation}`)
  return client
}

const untilWaiting = (event: string) =>
  waitFor(async () =>
    expect(
      (await pool.query('select from pg_stat_activity where wait_event = $1', [event])).rowCount,
    ).toBeGreaterThan(0),
  )

const kysely = <Tables>() => new Kysely<Tables>({ dialect: new PostgresDialect({ pool }) })
const libraries: Record<
  string,
  (work: (transaction: SqlTransaction) => Promise<unknown>) => Promise<unknown>
> = {
  async pg(work) {
    const client = await pool.connect()
    try {
      await client.query('begin')
      await work(client)
      await client.query('commit')
    } finally {
      client.release(true)
    }
  },
  Kysely: (work) => kysely().transaction().execute(work),
  Drizzle: (work) => drizzle(pool).transaction(work),
}

describe.skipIf(isUnavailable)("jobs in the user's PostgreSQL transaction", () => {
  test.each(Object.entries(libraries))(
    'are added and completed only by its commit: %s',
    async (name, transact) => {
      const queue = althing.queues.open<string>(name, { backoff: { first: 1, max: 1 } })
      const text = `Þór's "$1" \\ 😀`
      const rollBack = () => Promise.reject(new Error('rolled back'))
      await expect(
        transact((transaction) => queue.add('never', { transaction }).then(rollBack)),
      ).rejects.toThrow('rolled back')
      const seen: string[] = []
      queue.process(({ data, attempt, complete }) =>
        transact(async (transaction) => {
          seen.push(data)
          await complete(transaction, attempt)
          if (attempt === 1) await rollBack()
        }),
      )
      await transact(async (transaction) => {
        for (const isNew of [true, false])
          expect(await queue.add(text, { id: 'a', transaction })).toMatchObject({ isNew })
      })
      expect(await queue.result('a')).toBe(2)
      expect(seen).toEqual([text, text])
    },
  )

  test('work as the documented example shows', async () => {
    await pool.query('create table orders (id text); create table invoices (id text)')
    await (await openShop(althing, kysely())('first')).result()
    expect((await pool.query('table invoices')).rows).toEqual([{ id: 'first' }])
  })

  test('refuse a pool, which would write outside the transaction', async () => {
    for (const transaction of [pool, kysely(), drizzle(pool), {}, null] as SqlTransaction[])
      await expect(althing.queues.open('none').add(1, { transaction })).rejects.toMatchObject({
        code: 'invalid-argument',
      })
  })

  test.each([
    ['read committed', 'AL001'],
    ['serializable', '40001'],
  ])('block nobody, and fail the commit once the delivery has ended: %s', async (isolation, code) => {
    const s = await scene()
    await s.add('a')
    const end = { id: 'a', ifDelivery: (await s.claimOne()).delivery, state: 'completed' } as const
    const client = await begin(isolation)
    await s.sql.add(client, s.queue, [{ id: 'b', body: '' }])
    const staged = await s.sql.end(client, s.queue, end)
    expect(await s.add('b')).toEqual(['b'])
    await s.change({ id: 'a', state: 'waiting' })
    expect(await s.claimed()).toEqual(['a', 'b'])
    await expect(client.query('commit')).rejects.toMatchObject({ code })
    expect(await staged.isCommitted()).toBe(false)
    await expect(s.sql.end(await begin(), s.queue, end)).rejects.toMatchObject({ code: 'stale-token' })
  })

  test.each([
    ['repeatable read', 'held'],
    ['serializable', 'held'],
    ['repeatable read', 'redelivered'],
    ['repeatable read', 'removed'],
  ])('commit after progress only while the delivery holds: %s, %s', async (isolation, fate) => {
    const s = await scene()
    await s.add('a')
    const { delivery: ifDelivery } = await s.claimOne()
    const client = await begin(isolation)
    const staged = await s.sql.end(client, s.queue, { id: 'a', ifDelivery, state: 'completed' })
    await s.change({ id: 'a', ifDelivery, note: '{"progress":1}' })
    if (fate !== 'held') await s.change({ id: 'a', state: fate === 'removed' ? fate : 'waiting' })
    if (fate === 'redelivered') await s.claimOne()
    const code = await client.query('commit').then(
      () => 'none',
      (error) => error.code,
    )
    expect([code, await staged.isCommitted()]).toEqual(fate === 'held' ? ['none', true] : ['40001', false])
  })

  test('win against a change that comes during the commit', async () => {
    const s = await scene()
    await s.add('a')
    const { delivery: ifDelivery } = await s.claimOne()
    const end = { id: 'a', ifDelivery, state: 'completed' } as const
    const client = await begin()
    await client.query('savepoint first')
    const undone = await s.sql.end(client, s.queue, end)
    await client.query('rollback to first')
    const staged = await s.sql.end(client, s.queue, end)
    await client.query('set constraints all immediate')
    const changing = s.change({ id: 'a', ifDelivery, state: 'waiting' })
    await untilWaiting('advisory')
    await client.query('commit')
    expect([await changing, await undone.isCommitted(), await staged.isCommitted()]).toEqual([
      [false],
      false,
      true,
    ])
  })

  test('are announced after the commit, which itself takes no lock for a notification', async () => {
    const s = await scene()
    await s.add('a')
    const [listener, client] = [await begin(), await begin()]
    const senders: number[] = []
    listener.on('notification', ({ payload, processId }) => payload === s.queue && senders.push(processId))
    await listener.query('listen "althing_althing:jobs"; commit')
    await s.sql.add(client, s.queue, numbered(1))
    await s.status()
    expect(senders).toEqual([])
    await client.query('commit')
    await waitFor(() => expect(senders).toHaveLength(1))
    expect(senders).not.toContain((await client.query('select pg_backend_pid() as pid')).rows[0].pid)
  })

  test('are found when they commit after a later transaction, or after a restore to a younger server', async () => {
    const s = await scene()
    const [slow, fast, restored] = [await begin(), await begin(), await begin()]
    await s.sql.add(slow, s.queue, [{ id: 'slow', body: '' }])
    await s.sql.add(fast, s.queue, [{ id: 'fast', body: '' }])
    await fast.query('commit')
    expect(await s.claimed()).toEqual(['fast'])
    await slow.query('commit')
    expect(await s.claimed()).toEqual(['slow'])
    await pool.query('update althing.job_queues set staged_from = 1e12 where name = $1', [s.queue])
    await s.sql.add(restored, s.queue, [{ id: 'restored', body: '' }])
    await restored.query('commit')
    expect(await s.claimed()).toEqual(['restored'])
  })

  test('keep their order and their ids, however many there are', async () => {
    const s = await scene()
    const [first, second] = [await begin('serializable'), await begin('serializable')]
    await s.sql.add(first, s.queue, numbered(2_100))
    await s.sql.add(second, s.queue, numbered(1))
    for (const client of [first, second]) await client.query('commit')
    expect((await s.store.txn({ compare: [isAbsent(new QueueKeys(s.queue).jobKey('j7'))] })).succeeded).toBe(
      false,
    )
    await s.add('last')
    expect(await s.listed('waiting', { offset: 2_099 })).toEqual(['j2099', 'last'])
  })
})

describe.skipIf(isUnavailable)('queues on PostgreSQL', () => {
  test('end no delivery while a write under its fence is in flight', async () => {
    const s = await scene()
    await s.add('a')
    const { fence } = await s.claimOne()
    await s.store.txn({ then: [putJson('slow', 1)] })
    const client = await begin()
    await client.query(`select from althing.keys where key = 'slow' for update`)
    const writing = s.store.txn({ compare: [fenceCompare(fence)], then: [putJson('slow', 2)] })
    await untilWaiting('transactionid')
    const ending = s.change({ id: 'a', state: 'waiting' })
    await untilWaiting('advisory')
    await client.query('commit')
    expect([(await writing).succeeded, await ending]).toEqual([true, [true]])
  })

  test('touch no more pages while another transaction holds an old snapshot', async () => {
    const s = await scene()
    await s.add('first')
    await (await begin('repeatable read')).query('select')
    const client = await begin()
    await client.query('commit')
    const id = randomUUID()
    const steps = JSON.stringify([{ commands: [{ type: 'claim', queue: 1, worker: 'w', most: 1 }] }])
    const round = (n: string | number) => `
      althing.stage_jobs(format('{"queue": "${s.queue}", "entries": [{"id": "%s", "body": "%s"}]}', ${n}, repeat('x', 500))::jsonb),
      althing.apply_call('${id}', ${n}, false, false, '{${s.queue}}', '${steps}')`
    const pagesAfter = async (from: number, to: number) => {
      await client.query(
        `do $$ begin for n in ${from} .. ${to - 1} loop perform ${round('n')}; commit; end loop; end $$`,
      )
      const { rows } = await client.query(`explain (analyze, buffers, format json) select ${round(to)}`)
      return rows[0]['QUERY PLAN'][0].Plan['Shared Hit Blocks'] as number
    }
    const early = await pagesAfter(1, 40)
    expect(await pagesAfter(41, 680)).toBeLessThan(2 * early)
    // A call that hung in the network for many eras is still refused.
    await expect(client.query(`select ${round(0)}`)).rejects.toMatchObject({ code: '23505' })
  })

  test('show a job only with the keys that were written with it, even if their writer died before its flush', async () => {
    const s = await scene()
    await s.add('first')
    const txn = { compare: [], then: [putJson('with-job', 1)] }
    const steps = JSON.stringify([new SentStep({ commands: [s.adding('a')], txn }).json([s.queue])])
    await pool.query(
      'select althing.begin_late_write(), althing.apply_call(gen_random_uuid(), 1, false, true, $1, $2), althing.end_late_write()',
      [[s.queue], steps],
    )
    expect(await s.claimed()).toEqual(['first', 'a'])
    expect((await s.store.range({ key: 'with-job' })).count).toBe(1)
  })

  test('trim behind many unique jobs', async () => {
    const s = await scene()
    const state = 'completed'
    await s.add(...numbered(1_001).map((job) => ({ ...job, state, uniqueForMs: hourMs }) as const))
    await s.add({ id: 'old', state }, { id: 'new', state })
    expect([...(await s.trim({ keep: 1 })), ...(await s.trim({ keep: 1 }))]).toEqual(['old'])
  })

  test('say which events they have forgotten', { tags: 'long' }, async () => {
    const s = await scene()
    for (let i = 0; i < 20; i++) await s.command({ type: 'emit', queue: s.queue, event: 'x'.repeat(1e6) })
    const kinds: string[] = []
    for await (const { kind } of s.jobs.events(s.queue, { after: '1-1' })) if (kinds.push(kind) === 3) break
    expect(kinds).toEqual(['watching', 'missed', 'events'])
  })

  test('pass the privileges on the store on to their tables', async () => {
    const schema = 'granted'
    await scene({ url: server.url, schema })
    await pool.query(
      'create role app login; grant usage on schema granted to app; grant all on all tables in schema granted to app',
    )
    const s = await scene({ url: server.url.replace('postgres@', 'app@'), schema, migrate: false })
    expect(await s.jobs.queues()).toEqual([])
    await migratePostgres(world, { url: server.url, schema })
    await s.add('a')
    expect(await s.claimed()).toEqual(['a'])
  })

  test('leave a pool of three a connection to work with', async () => {
    const small = new pg.Pool({ connectionString: server.url, max: 3 })
    onTestFinished(() => small.end())
    const s = await scene({ pool: small })
    await s.store.watch({ key: 'k' })[Symbol.asyncIterator]().next()
    await s.store.broadcast?.listen(() => {})
    const following = await s.follow()
    await s.add('a')
    expect(await following.end()).toHaveLength(1)
  })

  test('keep any text in a database that is not in UTF-8', async () => {
    await pool.query(`create database latin encoding 'LATIN1' locale 'C' template template0`)
    const s = await scene({ url: server.url.replace(/postgres$/, 'latin') })
    const body = 'Þ 😀 \\\u007f0041'
    await s.add({ body })
    expect((await s.claimOne()).body).toBe(body)
    await expect(s.sql.add(await begin(), s.queue, numbered(1))).rejects.toThrow('another database')
  })

  test.skipIf(bouncerUnavailable() !== undefined)(
    'keep the contract behind PgBouncer in transaction mode',
    async () => {
      const bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
      onTestFinished(() => bouncer.stop())
      const { store, jobs } = await scene({ url: bouncer.url })
      await Promise.all(
        Object.values({ ...lineCases, ...recordCases }).map((play, i) =>
          play(new Scene(store, jobs, `pooled-${i}`)),
        ),
      )
    },
  )

  test.each(['added', 'read'])('keep a job over a crash once it was %s', { tags: 'long' }, async (how) => {
    const s = await scene()
    await s.add('a')
    if (how === 'added') await s.add('b')
    else {
      // A writer that stops between its two commits.
      const steps = JSON.stringify([{ commands: [{ ...s.adding('b'), queue: 1 }] }])
      await pool.query('select althing.apply_call(gen_random_uuid(), 1, false, false, $1, $2)', [
        [s.queue],
        steps,
      ])
      expect(await s.get('b')).toBeDefined()
    }
    await server.kill()
    await server.restart()
    expect(await s.claimed()).toEqual(['a', 'b'])
  })
})
