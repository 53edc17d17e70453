// Althing in a database that an application owns, migrates and shares with processes of version 0.3.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { postgres, type WorkflowContext, type SqlTransaction } from '../../src/blocks/transactions/index.ts'
import { opened } from '../../src/blocks/transactions/sql/sql-cases.test-support.ts'
import { createDeferred } from '../../src/core/base/deferred.ts'
import { openDumpSource } from '../../src/engines/postgres/dump-source.ts'
import { open } from '../../src/index.ts'
import { readText } from '../architecture/source-tree.ts'
import { binaryFolder, PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { cachedRelease } from '../processes/support/previous-release.ts'
import { poolOn } from './sql/library-cases.ts'

const isAbsent = postgresUnavailable() !== undefined
const schema = 'althing'
const nothing = () => {}
let server: PostgresServer
let databases = 0

beforeAll(async () => {
  if (!isAbsent) server = await PostgresServer.start()
})
afterAll(() => server?.stop())

async function scene() {
  await server.query(`create database app${++databases}`)
  const url = Object.assign(new URL(server.url), { pathname: `/app${databases}` }).href
  const [pool, althing] = [poolOn(url, 4), await open(url, { timeout: '1m' })]
  onTestFinished(() => althing.close().then(() => pool.end()))
  const { transactions } = althing
  return {
    url,
    pool,
    althing,
    transactions,
    commit: <T>(work: (transaction: SqlTransaction) => Promise<T>) => postgres(pool).transaction(work),
    count: async (table: string) => (await pool.query(`table ${table}`)).rowCount,
    reset: () => pool.query('drop schema public cascade; create schema public'),
  }
}

async function openPrevious(url: string, commit = '90648135') {
  const release = await cachedRelease(commit)
  if ('missing' in release) throw new Error(release.missing)
  const althing = await ((await import(pathToFileURL(release.entry).href)).open as typeof open)(url)
  onTestFinished(() => althing.close())
  return althing
}

describe.skipIf(isAbsent)('our tables', () => {
  test('by default, they are on the search_path, and come back after a reset', async () => {
    const { pool, transactions, reset, count, commit } = await scene()
    const database = postgres(pool)
    const saga = transactions.open('pay', (saga) =>
      saga.transaction('book', database, nothing, { attempts: 1 }),
    )
    const [inbox, outbox] = [await transactions.inbox(database), await transactions.outbox('shop', database)]
    await Promise.all([saga.run(null), inbox.once('1', nothing)])
    await pool.query('truncate public.althing_steps')
    await reset()
    await saga.run(null)
    expect(await count('public.althing_steps')).toBe(1)
    expect(await inbox.once('2', nothing)).toBe(true)
    await expect.poll(() => commit((each) => outbox.add(each, { topic: 'mail', data: 1 }))).toBeDefined()
  })

  test('a relay passes no settings of its own to a queue', async () => {
    const { pool, althing, transactions, commit } = await scene()
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(nothing)
    for (const name of ['relayed', 'later']) {
      althing.queues.open(name).process(nothing)
      await (await althing.queues.open(name).add(1)).result()
    }
    const outbox = await transactions.outbox('shop', postgres(pool))
    await commit((each) => outbox.add(each, { topic: 'relayed', data: 1 }))
    outbox.relay()
    await expect.poll(async () => (await pool.query('table althing_outbox')).rowCount).toBe(0)
    await althing.queues.open('later', { attempts: 1 }).add(1)
    await expect.poll(() => warn.mock.calls.join()).toContain('queue later')
    expect(warn.mock.calls.join()).not.toContain('queue relayed')
  })

  test("with a schema, rows survive a reset, and a tenant's own table stays apart", async () => {
    const { url, pool, transactions, reset, count } = await scene()
    await pool.query('create schema tenant')
    const tenant = poolOn(`${url}?options=-csearch_path%3Dtenant`)
    onTestFinished(() => tenant.end())
    const before = await transactions.inbox(postgres(pool))
    await before.once('1', nothing)
    const after = await Promise.all([1, 2, 3].map(() => transactions.inbox(postgres(pool, { schema }))))
    await reset()
    for (const inbox of [...after, before]) expect(await inbox.once('1', nothing)).toBe(false)
    expect(await (await transactions.inbox(postgres(tenant))).once('1', nothing)).toBe(true)
    expect(await count('tenant.althing_inbox')).toBe(1)
    expect(() => postgres(pool, { schema: 'a b' })).toThrow('schema')
  })

  test("with compatibility: '0.5', new ones survive a reset, and existing ones stay", async () => {
    const { url, pool, transactions, reset, count, commit } = await scene()
    await using safe = await open(url, { compatibility: '0.5', timeout: '1m' })
    await (await transactions.inbox(postgres(pool))).once('1', nothing)
    expect(await (await safe.transactions.inbox(postgres(pool))).once('1', nothing)).toBe(false)
    await expect(count('althing.althing_inbox')).rejects.toThrow('does not exist')
    for (const service of [safe.transactions, transactions]) {
      const outbox = await service.outbox('shop', postgres(pool))
      await commit((tx) => outbox.add(tx, { topic: 'mail', data: 1 }))
    }
    await reset()
    expect(await count('althing.althing_outbox')).toBe(2)
  })

  test("with compatibility: '0.5', a role that may not use our schema keeps to public", async () => {
    const { url, pool, count } = await scene()
    await pool.query("create role plain login password 'plain'; grant all on schema public to plain")
    const plain = poolOn(Object.assign(new URL(url), { username: 'plain', password: 'plain' }).href, 2)
    onTestFinished(() => plain.end())
    await using safe = await open(url, { compatibility: '0.5', timeout: '1m' })
    await (await safe.transactions.inbox(postgres(plain))).once('1', nothing)
    expect(await count('public.althing_inbox')).toBe(1)
  })

  test("version 0.4 shares a table that compatibility: '0.5' has placed", { tags: 'long' }, async () => {
    const { url, pool } = await scene()
    await using safe = await open(url, { compatibility: '0.5', timeout: '1m' })
    await (await safe.transactions.inbox(postgres(pool))).once('1', nothing)
    const old = await openPrevious(url, '5f4eb5b7')
    expect(await (await old.transactions.inbox(postgres(pool))).once('1', nothing)).toBe(false)
  })

  test('dead letters are listed beyond one page, and replayed or dropped singly', async () => {
    const { url, pool, commit } = await scene()
    await using safe = await open(url, { compatibility: '0.5', timeout: '1m' })
    const outbox = await safe.transactions.outbox('shop', postgres(pool))
    const dates = Array.from({ length: 103 }, (_, ms) => new Date(ms))
    const ids: string[] = []
    await commit(async (tx) => {
      for (const data of dates) ids.push(await outbox.add(tx, { topic: 'mail', data }))
    })
    await pool.query(`update althing.althing_outbox set due_ms = ${Number.MAX_SAFE_INTEGER}`)
    expect([await outbox.replayDeadLetter(ids[0]!), await outbox.dropDeadLetter(ids[1]!)]).toEqual([
      true,
      true,
    ])
    expect(await outbox.replayDeadLetter(ids[0]!)).toBe(false)
    const left = []
    for await (const { data } of outbox.deadLetters()) left.push(data)
    expect(left).toEqual(dates.slice(2))
  })

  test('a stored table is found without the option or a view', async () => {
    const { pool, transactions } = await scene()
    await pool.query(readText('test/compatibility/testdata/placed-outbox.sql'))
    const outbox = await transactions.outbox('shop', postgres(pool))
    expect(await outbox.parked()).toMatchObject([{ topic: 'mail', data: 7 }])
  })

  test("erasing a workflow deletes the results of its own and its children's steps", async () => {
    const { pool, transactions } = await scene()
    const database = postgres(pool)
    const book = (saga: WorkflowContext, who: string) => saga.transaction('book', database, () => who)
    const child = transactions.open('child', book)
    const pay = transactions.open('pay', async (saga) => saga.child('more', child, await book(saga, saga.id)))
    for (const id of ['ada', 'bob']) await pay.run(null, { id })
    await expect(pay.erase('ada')).rejects.toThrow('SQL step "book"')
    await expect(pay.erase('ada', { databases: database as never })).rejects.toThrow('a list')
    expect(await pay.erase('ada', { databases: [database] })).toBe(true)
    const { rows } = await pool.query('select result from althing_steps order by 1')
    expect(rows).toEqual(['"bob"', '"bob"', null, null].map((result) => ({ result })))
  })

  test('erasing a stored workflow shuts out its unfinished step', async () => {
    const { pool, althing, transactions, count } = await scene()
    const value = Buffer.from(readText('test/compatibility/testdata/sql-step.json'))
    await althing.raw.txn({ then: [{ op: 'put', key: '/althing/transactions/ended/pay/1', value }] })
    await transactions.open('pay').erase('1', { databases: [postgres(pool)] })
    expect(await count('althing_steps')).toBe(1)
  })

  test('a backup has them, wherever they are', async () => {
    const { url, pool, althing, transactions } = await scene()
    await pool.query('create table orders (id int)')
    await transactions.inbox(postgres(pool, { schema }))
    await transactions.outbox('shop', postgres(pool), { table: 'mails' })
    const source = await openDumpSource(althing.world, url)
    onTestFinished(() => source.close())
    const dumps = (await source.snapshot()).map(({ args, env }) =>
      execFileSync(join(binaryFolder()!, 'pg_dump'), args, { env }),
    )
    expect(dumps.join().match(/(?<=COPY )(public\.|althing\.althing_)\w+/g)).toEqual([
      'althing.althing_inbox',
      'public.mails',
    ])
  })

  test('version 0.3 shares them, and loses no message after its view was dropped', {
    tags: 'long',
  }, async () => {
    const { url, pool, transactions, reset, count, commit } = await scene()
    const old = (await openPrevious(url)).transactions
    for (const [i, each] of [old, transactions].entries())
      await each
        .open(`pay${i}`, (saga) => saga.transaction('book', postgres(pool, { schema }), nothing))
        .run(null)
    expect(await count('althing.althing_steps')).toBe(2)
    const outbox = await old.outbox('shop', postgres(pool))
    const add = (data: number) => commit((each) => outbox.add(each, { topic: 'mail', key: 'ada', data }))
    await add(1)
    await pool.query('create role member; grant insert on althing_outbox to member')
    await transactions.outbox('shop', postgres(pool, { schema }))
    expect(
      (await pool.query("select where has_table_privilege('member', 'public.althing_outbox', 'insert')"))
        .rowCount,
    ).toBe(1)
    await add(2)
    await reset()
    await old.outbox('shop', postgres(pool))
    await add(3)
    await transactions.outbox('shop', postgres(pool, { schema }))
    await add(4)
    const sent: unknown[] = []
    outbox.relay({ to: { send: ({ data }) => sent.push(data) } })
    await expect.poll(() => sent).toEqual([1, 2, 3, 4])
  })
})

describe.skipIf(isAbsent)('a signal in a transaction', () => {
  const paid = (saga: WorkflowContext) => saga.waitFor('paid')

  test('has the outcomes of any other', async () => {
    const { transactions, commit } = await scene()
    const order = transactions.open('order')
    const send = (key: string) =>
      commit((transaction) => order.sendSignal('1', 'paid', key, { key, transaction }))
    await expect(send('a')).rejects.toMatchObject({ code: 'not-found' })
    await commit((transaction) => order.start(null, { id: '1', transaction }))
    await expect(order.status('other')).rejects.toThrow()
    expect([await send('a'), await send('a')]).toEqual(['accepted', 'duplicate'])
    expect(await transactions.open('order', paid).result('1')).toBe('a')
    expect([await send('a'), await send('b')]).toEqual(['duplicate', 'ended'])
    const elsewhere = (await opened()).workflows.open('order', paid)
    await elsewhere.start(null, { id: '1' })
    await commit(async (transaction) => {
      await expect(elsewhere.sendSignal('1', 'paid', 1, { transaction })).rejects.toThrow('on PostgreSQL')
      using warn = vi.spyOn(process, 'emitWarning').mockImplementation(nothing)
      expect(await elsewhere.signal('1', 'paid', 1, { transaction })).toBe(true)
      expect(warn.mock.lastCall?.[0]).toContain('takes effect at once')
    })
  })

  test('is noted for a resume if a failed run refuses it', async () => {
    const { url, commit } = await scene()
    await using althing = await open(url, { compatibility: '0.5', timeout: '1m' })
    let tries = 0
    const order = althing.workflows.open('order', async (workflow) => {
      await workflow.step('book', async () => ++tries > 1 || (await Promise.reject(new Error('down'))), {
        attempts: 1,
      })
      return await paid(workflow)
    })
    await expect(order.run(null, { id: '1' })).rejects.toThrow('down')
    expect(await commit((transaction) => order.sendSignal('1', 'paid', 7, { transaction }))).toBe('ended')
    await expect
      .poll(() => order.resume('1', { dryRun: true }))
      .toMatchObject({ undecided: ['refused signal paid'] })
    await order.resume('1', { repeat: ['*'] })
    expect(await order.result('1')).toBe(7)
  })

  test('is sent at once, as in 0.3, only if the transaction cannot hold it', async () => {
    const [{ pool, transactions }, other, bare] = [await scene(), await scene(), poolOn(server.url)]
    onTestFinished(() => bare.end())
    await other.althing.queues.open('mail').add(1)
    using _ = vi.spyOn(process, 'emitWarning').mockImplementation(nothing)
    const order = transactions.open('order', paid)
    for (const [source, begin, first] of [
      [pool, 'begin isolation level repeatable read; select', 'outside'],
      [pool, 'begin', 'outside'],
      [pool, 'begin read only', 'inside'],
      [pool, 'begin; set local role pg_monitor', 'inside'],
      [other.pool, 'begin', 'inside'],
      [bare, 'begin', 'inside'],
    ] as const) {
      const transaction = await source.connect()
      using _release = { [Symbol.dispose]: () => transaction.release() }
      await transaction.query(begin)
      const { id } = await order.start(null)
      expect(await order.signal(id, 'paid', 'inside', { transaction })).toBe(true)
      await transaction.query('select; rollback')
      await order.signal(id, 'paid', 'outside')
      expect(await order.result(id), begin).toBe(first)
    }
  })

  test('is delivered from its stored form', async () => {
    const { althing, transactions } = await scene()
    const order = transactions.open('order', paid)
    await order.start(null, { id: '1' })
    for (const name of ['outdated-signal', 'staged-signal'])
      await althing.queues
        .open('transactions/order')
        .add(JSON.parse(readText(`test/compatibility/testdata/${name}.json`)), { key: 'order/1' })
    expect(await order.result('1')).toEqual({ cents: 30 })
  })

  test('follows a restart, but does not reach a later workflow with its id', async () => {
    const { transactions, commit } = await scene()
    const order = transactions.open('order')
    const send = (id: string, value: string) =>
      commit((transaction) => order.signal(id, 'paid', value, { transaction }))
    for (const id of '12') {
      await order.start(null, { id })
      await send(id, 'old')
      await order.terminate(id)
    }
    await order.restart('1')
    await order.erase('2')
    await order.start(null, { id: '2' })
    await send('2', 'new')
    transactions.open('order', paid)
    expect([await order.result('1'), await order.result('2')]).toEqual(['old', 'new'])
  })

  test('reaches a workflow during a step', async () => {
    const { transactions, commit } = await scene()
    const [begun, received] = [createDeferred<void>(), createDeferred<unknown>()]
    const slow = () => {
      begun.resolve()
      return received.promise
    }
    const order = transactions.open('order', (saga) =>
      Promise.all([saga.step('slow', slow), paid(saga).then(received.resolve)]),
    )
    await order.start(null, { id: '1' })
    await begun.promise
    await commit((transaction) => order.signal('1', 'paid', 30, { transaction }))
    expect((await order.result('1'))[0]).toBe(30)
  })

  test('comes before a timeout that passes while no worker runs', { tags: 'long' }, async () => {
    const { althing, transactions, commit } = await scene()
    const closed = createDeferred<Promise<void>[]>()
    const body = (saga: WorkflowContext) => {
      const wait = saga.waitFor('paid', { timeout: '5s' })
      closed.resolve([order.close()])
      return wait
    }
    const order = transactions.open('order', body)
    const result = order.run(null, { id: '1' })
    await Promise.all(await closed.promise)
    await commit((transaction) => order.signal('1', 'paid', 30, { transaction }))
    const dueMs = Date.now() + 5_000
    await expect.poll(() => althing.world.clock.wallMs()).toBeGreaterThan(dueMs)
    transactions.open('order', body, { concurrency: 1 })
    expect(await result).toBe(30)
  })

  test('is left to a newer worker by one of version 0.3', { tags: 'long' }, async () => {
    const { url, transactions, commit } = await scene()
    const old = (await openPrevious(url)).workflows.open('order', paid)
    for (const id of '12') await old.start(null, { id })
    await commit((transaction) => transactions.open('order').signal('1', 'paid', 30, { transaction }))
    await old.signal('2', 'paid', 20)
    expect(await old.result('2')).toBe(20)
    expect(await transactions.open('order', paid).result('1')).toBe(30)
  })
})

test.skipIf(isAbsent)('a start in a transaction keeps its time and its priority', async () => {
  const { althing, commit } = await scene()
  const order = althing.workflows.open('order')
  const [soon, far] = [new Date(Date.now() + 2_000), new Date('2999-01-01')]
  await commit(async (transaction) => {
    await order.start(null, { id: 'seen', at: far, transaction })
    await order.start(null, { id: 'far', at: far, priority: 3, transaction })
    await order.start(null, { id: 'soon', at: soon, transaction })
    for (const id of ['far', 'soon']) await order.signal(id, 'paid', id, { transaction })
  })
  expect(await order.status('seen')).toMatchObject({ dueMs: far.getTime() })
  althing.workflows.open('order', async (workflow) => [
    await workflow.step('begin', Date.now),
    await workflow.waitFor('paid'),
  ])
  expect(await order.result('soon')).toEqual([expect.toSatisfy((atMs) => atMs >= soon.getTime()), 'soon'])
  expect(await order.status('far')).toMatchObject({ dueMs: far.getTime(), priority: 3, steps: [] })
})

test.skipIf(isAbsent)(
  'a delayed start in a transaction is left to a newer worker by one of 0.5',
  { tags: 'long' },
  async () => {
    const { url, althing, commit } = await scene()
    const old = (await openPrevious(url, '3928da52')).workflows.open('order', async () => 'old')
    const [order, at] = [althing.workflows.open('order'), new Date('2999-01-01')]
    await commit((transaction) => order.start(null, { id: 'far', at, transaction }))
    await commit((transaction) => order.start(null, { id: 'now', priority: -1, transaction }))
    expect(await old.result('now')).toBe('old')
    await old.close()
    expect(await order.status('far')).toMatchObject({ state: 'running', dueMs: at.getTime() })
  },
)

test.skipIf(isAbsent)('a job replaces a cancelled one, also in a transaction', async () => {
  const { url, commit } = await scene()
  await using althing = await open(url, { compatibility: '0.5', timeout: '1m' })
  const queue = althing.queues.open('reminders')
  await queue.add('Monday', { id: '1' })
  await queue.cancel('1')
  expect((await queue.add('Tuesday', { id: '1' })).isNew).toBe(true)
  await queue.cancel('1')
  // On a slow machine, the second connection may not answer in time.
  const add = () => commit((transaction) => queue.add('Friday', { id: '1', transaction }))
  await expect.poll(async () => (await add()).isNew).toBe(true)
  expect((await queue.receive())?.data).toBe('Friday')
})
