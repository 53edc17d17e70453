// Althing in a database that an application owns and migrates.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres, type WorkflowContext, type SqlTransaction } from '../../src/blocks/transactions/index.ts'
import { opened } from '../../src/blocks/transactions/sql/sql-cases.test-support.ts'
import { openDumpSource } from '../../src/engines/postgres/dump-source.ts'
import { open } from '../../src/index.ts'
import { readText } from '../architecture/source-tree.ts'
import { openAtLevel1 } from '../compatibility/format-level.test-support.ts'
import { binaryFolder, PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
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

async function scene(connect = (url: string) => open(url, { timeout: '1m' })) {
  await server.query(`create database app${++databases}`)
  const url = Object.assign(new URL(server.url), { pathname: `/app${databases}` }).href
  const [pool, althing] = [poolOn(url, 4), await connect(url)]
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

/** Leaves the table in `public`, as in a database that had it before we had a schema of our own. */
const moveToPublic = (table: string) =>
  `alter table althing.${table} set schema public; comment on table ${table} is null`

describe.skipIf(isAbsent)('our tables', () => {
  test('they come back after they were dropped', async () => {
    const { pool, transactions, count, commit } = await scene()
    const database = postgres(pool)
    const pay = transactions.open('pay', (workflow) =>
      workflow.transaction('book', database, nothing, { attempts: 1 }),
    )
    const [inbox, outbox] = [await transactions.inbox(database), await transactions.outbox('shop', database)]
    await Promise.all([pay.run(null), inbox.once('1', nothing)])
    await pool.query('drop table althing.althing_steps, althing.althing_inbox, althing.althing_outbox')
    await pay.run(null)
    expect(await count('althing.althing_steps')).toBe(1)
    expect(await inbox.once('2', nothing)).toBe(true)
    await expect.poll(() => commit((each) => outbox.add(each, { topic: 'mail', data: 1 }))).toBeDefined()
  })

  test('a relay passes no settings of its own to a queue', async () => {
    const { pool, althing, transactions, commit } = await scene()
    const outbox = await transactions.outbox('shop', postgres(pool))
    await commit((each) => outbox.add(each, { topic: 'relayed', data: 1 }))
    outbox.relay()
    const job = await althing.queues.open('relayed').receive()
    expect(job?.header).not.toHaveProperty('statedBy')
    await job?.ack()
  })

  test('a job that takes the id of a dead letter in a transaction keeps the letter', async () => {
    const { althing, commit } = await scene()
    const queue = althing.queues.open('bills')
    await queue.add('old', { id: 'bill 7', key: 'ada' })
    await (await queue.receive())?.reject('bad')
    await queue.close()
    const jobs = [
      { data: 'new', id: 'bill 7' },
      { data: 'other', id: 'other' },
    ]
    expect(await commit((transaction) => queue.addMany(jobs, { transaction }))).toMatchObject([
      { isNew: true },
      { isNew: true },
    ])
    const [letter] = await queue.deadLetters()
    expect(await althing.queues.overview.job('bills', letter?.id ?? '')).toMatchObject({
      data: 'old',
      key: 'ada',
      header: { formerId: 'bill%207' },
      failure: { message: 'bad' },
    })
    expect((await althing.queues.overview.job('bills', 'bill 7')).data).toBe('new')
  })

  test("with a schema, rows survive a reset, and a tenant's own table stays apart", async () => {
    const { url, pool, transactions, reset, count } = await scene()
    await pool.query('create schema tenant')
    const tenant = poolOn(`${url}?options=-csearch_path%3Dtenant`)
    onTestFinished(() => tenant.end())
    await transactions.inbox(postgres(pool))
    await pool.query(moveToPublic('althing_inbox'))
    const before = await transactions.inbox(postgres(pool))
    await before.once('1', nothing)
    const after = await Promise.all([1, 2, 3].map(() => transactions.inbox(postgres(pool, { schema }))))
    await reset()
    for (const inbox of [...after, before]) expect(await inbox.once('1', nothing)).toBe(false)
    expect(await (await transactions.inbox(postgres(tenant))).once('1', nothing)).toBe(true)
    expect(await count('tenant.althing_inbox')).toBe(1)
    expect(() => postgres(pool, { schema: 'a b' })).toThrow('schema')
  })

  test('new ones survive a reset, and existing ones stay', async () => {
    const { pool, transactions, reset, count, commit } = await scene()
    await (await transactions.inbox(postgres(pool))).once('1', nothing)
    await pool.query(moveToPublic('althing_inbox'))
    expect(await (await transactions.inbox(postgres(pool))).once('1', nothing)).toBe(false)
    await expect(count('althing.althing_inbox')).rejects.toThrow('does not exist')
    for (const data of [1, 2]) {
      const outbox = await transactions.outbox('shop', postgres(pool))
      await commit((tx) => outbox.add(tx, { topic: 'mail', data }))
    }
    await reset()
    expect(await count('althing.althing_outbox')).toBe(2)
  })

  test('a role that may not use our schema keeps to public', async () => {
    const { url, pool, transactions, count } = await scene()
    await pool.query("create role plain login password 'plain'; grant all on schema public to plain")
    const plain = poolOn(Object.assign(new URL(url), { username: 'plain', password: 'plain' }).href, 2)
    onTestFinished(() => plain.end())
    await (await transactions.inbox(postgres(plain))).once('1', nothing)
    expect(await count('public.althing_inbox')).toBe(1)
  })

  test('dead letters are listed beyond one page, and replayed or dropped singly', async () => {
    const { pool, transactions, commit } = await scene()
    const outbox = await transactions.outbox('shop', postgres(pool))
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
    expect(await outbox.deadLetters()).toMatchObject([{ topic: 'mail', data: 7 }])
  })

  test("erasing a workflow deletes the results of its own and its children's steps", async () => {
    const { pool, transactions } = await scene()
    const database = postgres(pool)
    const book = (workflow: WorkflowContext, who: string) => workflow.transaction('book', database, () => who)
    const child = transactions.open('child', book)
    const pay = transactions.open('pay', async (workflow) =>
      workflow.child('more', child, await book(workflow, workflow.id)),
    )
    for (const id of ['ada', 'bob']) await pay.run(null, { id })
    await expect(pay.erase('ada')).rejects.toThrow('SQL step "book"')
    await expect(pay.erase('ada', { databases: database as never })).rejects.toThrow('a list')
    expect(await pay.erase('ada', { databases: [database] })).toBe(true)
    const { rows } = await pool.query('select result from althing.althing_steps order by 1')
    expect(rows).toEqual(['"bob"', '"bob"', null, null].map((result) => ({ result })))
  })

  test('erasing a stored workflow shuts out its unfinished step', async () => {
    const { pool, althing, transactions, count } = await scene(openAtLevel1)
    const value = Buffer.from(readText('test/compatibility/testdata/sql-step.json'))
    await althing.raw.txn({ then: [{ op: 'put', key: '/althing/transactions/ended/pay/1', value }] })
    await transactions.open('pay').erase('1', { databases: [postgres(pool)] })
    expect(await count('althing.althing_steps')).toBe(1)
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

  test('a table that moves keeps its grants, and a second one in public is merged into it', async () => {
    const { pool, transactions, reset, commit } = await scene()
    await transactions.outbox('shop', postgres(pool))
    await pool.query(moveToPublic('althing_outbox'))
    const outbox = await transactions.outbox('shop', postgres(pool))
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
    await pool.query(
      'create table althing_outbox (like althing.althing_outbox); alter table althing_outbox alter seq add generated always as identity',
    )
    await add(3)
    await transactions.outbox('shop', postgres(pool, { schema }))
    await add(4)
    const sent: unknown[] = []
    outbox.relay({ to: { send: ({ data }) => sent.push(data) } })
    await expect.poll(() => sent).toEqual([1, 2, 3, 4])
  })
})

describe.skipIf(isAbsent)('a signal in a transaction', () => {
  const paid = (workflow: WorkflowContext) => workflow.waitFor('paid')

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
      await expect(elsewhere.signal('1', 'paid', 1, { transaction })).rejects.toThrow('on PostgreSQL')
    })
  })

  test('is noted for a resume if a failed run refuses it', async () => {
    const { althing, commit } = await scene()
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

  test('is refused if the transaction cannot hold it, and is never sent after a rollback', async () => {
    const [{ pool, transactions }, other, bare] = [await scene(), await scene(), poolOn(server.url)]
    onTestFinished(() => bare.end())
    await other.althing.queues.open('mail').add(1)
    const order = transactions.open('order', paid)
    for (const [source, begin, outcome] of [
      [pool, 'begin isolation level repeatable read; select', 'accepted'],
      [pool, 'begin', 'accepted'],
      [pool, 'begin read only', 'refused'],
      [pool, 'begin; set local role pg_monitor', 'refused'],
      [other.pool, 'begin', 'refused'],
      [bare, 'begin', 'refused'],
    ] as const) {
      const transaction = await source.connect()
      using _release = { [Symbol.dispose]: () => transaction.release() }
      await transaction.query(begin)
      const { id } = await order.start(null)
      const sending = order.signal(id, 'paid', 'inside', { transaction })
      expect(
        await sending.then(
          (isNew) => isNew && 'accepted',
          () => 'refused',
        ),
        begin,
      ).toBe(outcome)
      await transaction.query('rollback')
      await order.signal(id, 'paid', 'outside')
      expect(await order.result(id), begin).toBe('outside')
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
    const [begun, received] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()]
    const slow = () => {
      begun.resolve()
      return received.promise
    }
    const order = transactions.open('order', (workflow) =>
      Promise.all([workflow.step('slow', slow), paid(workflow).then(received.resolve)]),
    )
    await order.start(null, { id: '1' })
    await begun.promise
    await commit((transaction) => order.signal('1', 'paid', 30, { transaction }))
    expect((await order.result('1'))[0]).toBe(30)
  })

  test('comes before a timeout that passes while no worker runs', { tags: 'long' }, async () => {
    const { althing, transactions, commit } = await scene()
    const closed = Promise.withResolvers<Promise<void>[]>()
    const body = (workflow: WorkflowContext) => {
      const wait = workflow.waitFor('paid', { timeout: '5s' })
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

test.skipIf(isAbsent)('a job replaces a cancelled one, also in a transaction', async () => {
  const { althing, commit } = await scene()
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
