import * as current from 'althing'
import { migratePostgres } from 'althing/engines'
import { describe, expect, onTestFinished, test } from 'vitest'
import { all } from '../../src/blocks/topics/changed-log.test-support.ts'
import type { RangeRequest, Store } from '../../src/core/contracts/store.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { importOf03, importOfPrevious, type Skipping, topicOf } from './last-release.test-support.ts'
import {
  connect,
  dataOf,
  numberOf,
  paid,
  server,
  session,
  types,
  useServer,
} from './shared-postgres.test-support.ts'

const waitingCommits = () =>
  numberOf(
    `select count(*) from pg_stat_activity where wait_event = 'SyncRep' and query !~ 'sweep|compact|purge'`,
  )

/** Commits wait for a standby that does not exist, until the returned function is called. */
async function stallCommits(): Promise<() => Promise<void>> {
  const resume = () => server.set('synchronous_standby_names', '')
  await server.set('synchronous_standby_names', 'away')
  // The checkpointer makes the setting effective.
  await server.query('checkpoint')
  onTestFinished(resume)
  return resume
}

/** A client of the previous release that found a schema of 0.3 locked by a dump, and so works without flush marks. */
async function connectWithoutMarks(schema: string, context: Skipping): Promise<current.Althing> {
  if ((await numberOf(`select count(*) from pg_namespace where nspname = '${schema}'`)) === 0) {
    await using first = await connect(schema, await importOf03(context))
    await Promise.all([topicOf(first, 'first').publish(1), first.queues.open('first').add(1)])
  }
  const dump = await session(`begin; lock table ${schema}.meta in access share mode`)
  const althing = await connect(schema, await importOfPrevious(context))
  await dump.query('rollback')
  return althing
}

function readEveryWay(store: Store): Promise<unknown[]> {
  const whole = { key: 'a', end: 'z' }
  const gets = ['a', 'b', 'c', 'd'].map((key) => ({ key }))
  const ranges: RangeRequest[] = [
    ...gets,
    whole,
    { ...whole, limit: 1 },
    { ...whole, limit: 2, order: 'descending' },
    { key: 'a', end: 'c', countOnly: true },
  ]
  const compare = [{ target: 'version', key: 'b', op: '=', value: 1 }] as const
  return Promise.all([
    ...ranges.map((range) => store.range(range)),
    ...[gets, ranges].map((reads) =>
      store.txn({ compare, then: reads.map((range) => ({ op: 'range', ...range })) }),
    ),
  ])
}

describe.skipIf(postgresUnavailable() !== undefined)('shared syncs on PostgreSQL', () => {
  useServer()

  test("a connection keeps its plans while it alternates between the store's marks and a queue's", async () => {
    const althing = await connect('plans')
    await althing.queues.open('mail').add(1)
    await althing.close()
    const client = await session(
      `set pg_stat_statements.track = 'all'; set pg_stat_statements.track_planning = on`,
    )
    const put = `gen_random_uuid(), 1, '{a}', '{7}'`
    const rounds = 40
    await server.query('select pg_stat_statements_reset()')
    for (let i = 0; i < rounds; i++) {
      await client.query(`call plans.late_puts(${put}, null, null)`)
      await client.query(`select plans.begin_late_write(), plans.apply_puts(${put}), plans.end_late_write()`)
      await client.query('select plans.mark_synced(gen_random_uuid(), 1)')
    }
    const marks = `from pg_stat_statements where query ~ '^insert into ("plans".)?flushed'`
    expect(await numberOf(`select sum(calls) ${marks}`)).toBe(2 * rounds)
    expect(await numberOf(`select sum(plans) ${marks}`)).toBeLessThan(rounds)
  })

  test('writers wait for the flush together, and nobody sees their changes before it', async ({ skip }) => {
    const old = await connectWithoutMarks('together', { skip })
    const client = () => connect('together')
    const [reader, first, second, third, loser] = await Promise.all([
      client(),
      client(),
      client(),
      client(),
      client(),
    ])
    for (const key of ['a', 'b', 'c']) await reader.store.put(key, 1)
    const before = await readEveryWay(reader.raw)
    const { revision } = await reader.raw.range({ key: 'a' })
    const resume = await stallCommits()

    const writes = [first.store.put('a', 2), second.store.delete('b'), third.store.put('d', 1)]
    await expect.poll(waitingCommits).toBe(3)
    const comparison = loser.raw.txn({
      compare: [{ target: 'version', key: 'a', op: '=', value: 1 }],
      then: [{ op: 'delete', key: 'a' }],
    })
    const oldReads = Promise.all([old.store.get('a'), old.raw.leases()])
    await expect.poll(waitingCommits).toBeGreaterThanOrEqual(5)
    expect(await readEveryWay(reader.raw)).toEqual(before)
    const watch = reader.raw.watch({ key: 'a', end: 'z', fromRevision: revision + 1, progressMs: 10 })
    const late = watch[Symbol.asyncIterator]()
    await late.next()
    expect((await late.next()).value).toEqual({ kind: 'progress', revision })

    await resume()
    await Promise.all(writes)
    expect(await comparison).toMatchObject({ succeeded: false, revision: revision + 3 })
    expect((await oldReads)[0]?.value).toBe(2)
    expect(await readEveryWay(reader.raw)).toEqual(await readEveryWay(old.raw))
  })

  test('appends to one partition wait together, and readers stop before them', async ({ skip }) => {
    const old = await connectWithoutMarks('appends', { skip })
    const client = () => connect('appends')
    const [reader, ...writers] = await Promise.all([client(), client(), client()])
    const write = (round: number) =>
      Promise.all(
        writers.flatMap(({ topics }, i) => [
          topics.open('t').publish(round),
          topics.events('e', { types }).append(`s${i}`, paid(round), { expectedVersion: round }),
        ]),
      )
    const messages = ({ topics }: current.Althing) => dataOf(topics.open('t').read({ until: 'end' }))
    const read = () =>
      Promise.all([messages(reader), dataOf(reader.topics.events('e', { types }).read('s0'))])
    const oldLog = await old.raw.openLog!()
    const oldRead = () => oldLog.read({ topic: 't', partition: 0 }, { offset: 0 })
    await write(0)
    const before = [await read(), await oldRead()]
    const resume = await stallCommits()
    const writing = write(1)
    await expect.poll(waitingCommits).toBe(4)
    expect([await read(), await oldRead()]).toEqual(before)
    await resume()
    await writing
    expect(await read()).toEqual([
      [0, 0, 1, 1],
      [0, 1],
    ])
    expect(await messages(old)).toEqual([0, 0, 1, 1])
  })

  test('a call that only reads two queues waits for the standby beyond its statement timeout', async () => {
    const { queues, store } = await connect('two')
    for (const name of ['a', 'b']) await queues.open(name).add(1)
    await store.put('key', 'replicated')
    // The queues' last writer is between its two commits.
    await server.query('update two.job_sessions set synced = 0')
    const [writer, caller] = [await connect('two'), await session(`set statement_timeout = '2s'`)]
    const resume = await stallCommits()
    const writing = writer.store.put('key', 'not replicated')
    await expect.poll(waitingCommits).toBe(1)
    const calling = caller.query(`call two.run_jobs(gen_random_uuid(), 1, false, false, '{a,b}', '[]', null)`)
    const isOverdue = `select count(*) from pg_stat_activity where query ~ '^call two.run_jobs' and query_start < now() - interval '2.5s'`
    await expect.poll(() => numberOf(isOverdue)).toBe(1)
    expect((await store.get('key'))?.value).toBe('replicated')
    await resume()
    await Promise.all([writing, calling])
  })

  test('a write whose backend died before the flush is flushed by another client', async () => {
    const { store } = await connect('orphan')
    await server.query(
      `select orphan.begin_late_write(), orphan.apply_puts(gen_random_uuid(), 1, '{a}', '{7}'), orphan.end_late_write()`,
    )
    await expect.poll(() => store.get('a')).toMatchObject({ value: 7 })
  })

  test('a transaction that reads the store and commits asynchronously sets no mark', async () => {
    await (await connect('hasty')).close()
    await server.query(
      `select hasty.begin_late_write(), hasty.apply_puts(gen_random_uuid(), 1, '{a}', '{7}'), hasty.end_late_write()`,
    )
    const unflushed = () => numberOf('select hasty.newest_revision() - hasty.flushed_revision()')
    await server.query('select from hasty.meta; set local synchronous_commit = off')
    expect(await unflushed()).toBe(1)
    await server.query('select from hasty.meta')
    expect(await unflushed()).toBe(0)
    await server.query('select hasty.mark_and_compact(0, 0)')
    expect([await numberOf('select count(*) from hasty.flushed'), await unflushed()]).toEqual([1, 0])
  })

  test("events in a user's transaction do not take the server's lock for notifications", async () => {
    const events = (await connect('neighbour')).topics.events('e', { types })
    await events.append('a', paid(0), { expectedVersion: 0 })
    const transaction = await session('begin')
    await events.append('a', paid(1), { expectedVersion: 1, transaction })
    const resume = await stallCommits()
    const committed = transaction.query('commit')
    await expect.poll(waitingCommits).toBe(1)
    await server.query(`set synchronous_commit = off; notify others`)
    await resume()
    await committed
    expect(await dataOf(events.read('a'))).toEqual([0, 1])
  })

  test('clients without flush marks work without an error while their schema is updated', async ({
    skip,
  }) => {
    const olds = [await connectWithoutMarks('busy', { skip }), await connectWithoutMarks('busy', { skip })]
    let [rounds, isOver] = [0, false]
    const work = async ({ store, raw, topics, queues }: current.Althing, id: number) => {
      for (let n = 0; !isOver; n++, rounds++)
        await Promise.all([
          store.update('count', (count = 0) => Number(count) + 1),
          raw.grantLease({ ttlMs: 60_000 }).then(({ lease }) => raw.keepLeaseAlive(lease)),
          raw.range({ key: 'a', end: 'z' }),
          raw.txn({ then: [{ op: 'delete', key: 'x', end: 'y' }] }),
          topics.open('t').publish(n),
          topics.events('e', { types }).append(`s${id}`, paid(n), { expectedVersion: n }),
          queues.open('q').add(n),
        ])
    }
    const working = olds.map(work)
    await expect.poll(() => rounds).toBeGreaterThan(6)
    // An update gives way to clients that hold its locks, and the next client tries again.
    const lastTrigger = `from pg_trigger where tgname = 'events_are_marked' and tgrelid = 'busy.log_partitions'::regclass`
    while ((await numberOf(`select count(*) ${lastTrigger}`)) === 0) {
      const next = await connect('busy')
      await all(next.topics.open('t').read({ until: 'end' }))
      await next.close()
    }
    const althing = await connect('busy')
    const roundsBefore = rounds
    working.push(work(althing, 2))
    await expect.poll(() => numberOf(`select count(*) from busy.flushed where needs > 0`)).toBeGreaterThan(0)
    await expect.poll(() => rounds).toBeGreaterThan(roundsBefore + 18)
    isOver = true
    await Promise.all(working)
    expect(await althing.store.get('count')).toMatchObject({ value: rounds })
    expect(await all(althing.topics.open('t').read({ until: 'end' }))).toHaveLength(rounds)
  })

  test('a schema that a dump has locked opens as it is, and is updated by the next client', async ({
    skip,
  }) => {
    await (await connect('dumped', await importOf03({ skip }))).close()
    const dump = await session('begin; lock table dumped.meta in access share mode')
    const early = await connect('dumped')
    await early.store.put('a', 1)
    await dump.query('commit')
    const late = await connect('dumped')
    await late.store.put('a', 2)
    expect(await early.store.update('a', (a) => Number(a) + 1)).toBe(3)
    expect(await late.store.get('a')).toMatchObject({ value: 3 })
    expect(await numberOf('select dumped.flushed_revision()')).toBe(
      (await late.raw.range({ key: 'a' })).revision,
    )
  })

  test('a published schema gets new tables only from migratePostgres', async ({ skip }) => {
    const use = (althing: current.Althing) =>
      Promise.all([althing.queues.open('q').add(1), topicOf(althing, 't').publish(1)])
    const columns = () =>
      numberOf(`select count(*) from information_schema.columns where table_schema = 'published'`)
    await using first = await connect('published', await importOf03({ skip }))
    await use(first)
    await first.close()
    await server.query('create publication everything for all tables')
    onTestFinished(async () => void (await server.query('drop publication everything')))
    const before = await columns()
    const althing = await connect('published')
    await use(althing)
    expect(await columns()).toBe(before)
    await migratePostgres(althing.world, { url: server.url, schema: 'published' })
    await use(althing)
    expect(await numberOf('select published.flushed_revision()')).toBeGreaterThan(0)
    await use(await connect('born_published'))
    expect(await numberOf('select born_published.flushed_revision()')).toBeGreaterThan(0)
  })

  test('no query is compiled while an older transaction keeps the new indexes unusable', async ({ skip }) => {
    let version = 0
    const use = async ({ store, queues, topics }: current.Althing) => {
      await Promise.all([
        store.put('a', 1),
        store.get('a'),
        queues.open('q').add(1),
        topics.open('t').publish(1),
      ])
      await topics.events('e', { types }).append('a', paid(1), { expectedVersion: version++ })
    }
    const old = await connectWithoutMarks('compiled', { skip })
    await use(old)
    await session('begin; select txid_current()')
    await use(old)
    await server.set('pg_stat_statements.track', 'all')
    onTestFinished(() => server.set('pg_stat_statements.track', 'top'))
    const althing = await connect('compiled')
    await use(althing)
    await server.query('select pg_stat_statements_reset()')
    for (const client of [althing, old, althing]) await use(client)
    expect(await numberOf('select count(*) from pg_index where indcheckxmin')).toBeGreaterThan(0)
    expect(await server.query('select query from pg_stat_statements where jit_functions > 0')).toEqual([])
  })

  test('a fleet that learns of holds from its claims respects one on a key', async () => {
    const client = async () => (await connect('held')).queues.open<string>('q')
    const queues = await Promise.all([client(), client(), client()])
    const ran: string[] = []
    // A queue lists its idle workers only once it exists.
    await queues[0].add('first')
    for (const queue of queues) queue.process(({ data }) => void ran.push(data))
    await expect.poll(() => numberOf('select cardinality(idle) from held.job_queues')).toBeGreaterThan(1)
    await (await queues[0].add('before', { key: 'a' })).result()
    await queues[0].hold('1h', { key: 'a' })
    await queues[1].add('held', { key: 'a' })
    await expect.poll(() => numberOf('select count(*) from held.jobs where at_ms > held.now_ms()')).toBe(1)
    expect(ran).not.toContain('held')
  })

  test('a long snapshot does not multiply the cost of a call', { tags: 'long' }, async () => {
    const { store, topics } = await connect('snapshot')
    await server.set('fsync', 'off')
    onTestFinished(() => server.set('fsync', 'on'))
    let count = 0
    const buffersOf = async (calls: number) => {
      await server.query('select pg_stat_statements_reset()')
      for (let i = 0; i < calls; i++)
        await Promise.all([store.put(`k${count++}`, 1), store.get('k0'), topics.open('t').publish(i)])
      const sum = 'select sum(shared_blks_hit + shared_blks_read) from pg_stat_statements'
      return await Promise.all(
        ['late_puts', 'flushed_gets', 'log_late_append'].map((name) =>
          numberOf(`${sum} where query ~ '${name}'`),
        ),
      )
    }
    await buffersOf(400)
    const before = await buffersOf(128)
    await session('begin isolation level repeatable read; select 1')
    await buffersOf(1_500)
    // Meanwhile, the indexes grow by a level.
    for (const [i, buffers] of (await buffersOf(128)).entries())
      expect(buffers).toBeLessThan(1.5 * before[i]! + 4 * 128)
    expect(await numberOf('select count(*) from snapshot.sessions')).toBe(2)
  })
})
