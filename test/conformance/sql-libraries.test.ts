import { drizzle } from 'drizzle-orm/node-postgres'
import knex from 'knex'
import { Kysely, ParseJSONResultsPlugin, PostgresDialect, sql } from 'kysely'
import type pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import {
  postgres,
  type PostgresConnection,
  reject,
  type SqlTransaction,
} from '../../src/blocks/transactions/index.ts'
import { opened } from '../../src/blocks/transactions/sql/sql-cases.test-support.ts'
import { open } from '../../src/index.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { type Connect, type Library, poolOn, tenantOn, testJoining, testSteps } from './sql/library-cases.ts'

const isAbsent = postgresUnavailable() !== undefined
let server: PostgresServer

beforeAll(async () => {
  if (!isAbsent) server = await PostgresServer.start({ max_prepared_transactions: '100' })
})
afterAll(() => server?.stop())

/** Infers the transaction's type from `database`, so the other members check that type. */
const library = <T extends SqlTransaction>(
  database: Library<T>['database'],
  rest: Library<NoInfer<T>>,
): Library<T> => ({ ...rest, database })

function describeLibrary<T extends SqlTransaction>(name: string, connect: Connect<T>): void {
  describe.skipIf(isAbsent)(name, () => {
    testJoining(() => server, connect)
    testSteps(() => server, connect)
  })
}

function onPg(url: string): Library<PostgresConnection> {
  const root = poolOn(url)
  return library(postgres(root), {
    root,
    transact: (work) => postgres(root).transaction(work),
    run: (db, text) => db.query(text),
    close: () => root.end(),
  })
}

describeLibrary('pg', onPg)

describeLibrary('postgres.js', (url) => {
  const root = postgresJs(url, { max: 2 })
  return library(postgres(root), {
    root,
    transact: (work) => root.begin(work),
    run: (db, text) => db.unsafe(text),
    close: () => root.end(),
  })
})

describeLibrary('Kysely', (url) => {
  const root = new Kysely<{ account: { balance: number } }>({
    dialect: new PostgresDialect({ pool: poolOn(url) }),
    plugins: [new ParseJSONResultsPlugin()],
  })
  return library(postgres(root), {
    root,
    transact: (work) => root.transaction().execute(work),
    run: (db, text) => sql.raw(text).execute(db),
    close: () => root.destroy(),
  })
})

describeLibrary('Drizzle', (url) => {
  const root = drizzle(poolOn(url))
  return library(postgres(root), {
    root,
    transact: (work) => root.transaction(work),
    run: (db, text) => db.execute(text),
    close: () => root.$client.end(),
  })
})

describeLibrary('Knex', (url) => {
  const root = knex({ client: 'pg', connection: url, pool: { min: 0, max: 2 } })
  return library(postgres(root), {
    root,
    transact: (work) => root.transaction(work),
    run: (db, text) => db.raw(text),
    close: () => root.destroy(),
  })
})

describe.skipIf(isAbsent || bouncerUnavailable() !== undefined)(
  'pg behind PgBouncer',
  { tags: 'long' },
  () => {
    testSteps(
      () => server,
      async () => {
        const bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
        onTestFinished(() => bouncer.stop())
        return onPg(bouncer.url)
      },
    )
  },
)

const nesting: Record<string, (db: pg.PoolClient, work: () => Promise<unknown>) => Promise<unknown>> = {
  Drizzle: (db, work) => drizzle(db).transaction(work),
  Kysely(db, work) {
    const pool = { connect: async () => db, end: async () => {}, options: {} }
    return new Kysely({ dialect: new PostgresDialect({ pool }) })
      .transaction()
      .setIsolationLevel('read committed')
      .execute(work)
  },
  Knex: (connection, work) => knex({ client: 'pg' }).transaction(work, { connection }),
}

describe.skipIf(isAbsent)('on a pg pool', () => {
  test.each(Object.entries(nesting))(
    'a transaction of %s inside a step ends with the step',
    async (_, nest) => {
      const { pool, add, balance } = await tenantOn(server)
      const pay = (await opened()).transactions.open('pay', (saga, fails: boolean) =>
        saga.transaction('book', postgres(pool), async (connection) => {
          const db = connection as pg.PoolClient
          await nest(db, () => db.query(add))
          await nest(db, () => db.query(add).then(() => db.query('select 1 / 0'))).catch(() => {})
          if (fails) throw reject('declined')
        }),
      )
      await expect(pay.run(true)).rejects.toThrow('declined')
      expect(await balance()).toBe(0)
      await pay.run(false)
      expect(await balance()).toBe(1)
    },
  )

  test('two-phase commits on the same rows take turns, in both directions and beyond the size of the pool', async () => {
    const [east, west] = [await tenantOn(server), await tenantOn(server)]
    const { transactions } = await opened()
    const party = (add: string) =>
      transactions.preparedParticipant(postgres(east.pool), (db) => db.query(add))
    const transfer = transactions.coordinator(
      'transfer',
      { a: await party(east.add), b: await party(west.add) },
      { timeout: '1m' },
    )
    await Promise.all(
      Array.from({ length: 30 }, (_, i) => transfer.run(i % 2 ? { a: 1, b: 1 } : { b: 1, a: 1 })),
    )
    expect([await east.balance(), await west.balance()]).toEqual([30, 30])
  })
})

describe.skipIf(isAbsent)('on the PostgreSQL engine', () => {
  test("steps and jobs can return Kysely's write results", async () => {
    const { name, pool, balance } = await tenantOn(server)
    await using althing = await open(server.url, { timeout: '1m' })
    const db = new Kysely<{ account: { balance: number } }>({ dialect: new PostgresDialect({ pool }) })
    const add = (on: typeof db) =>
      on.withSchema(name).updateTable('account').set({ balance: sql`balance + 1` }).execute()
    const pay = althing.workflows.open(name, (saga) => saga.transaction('add', postgres(db), add))
    expect(await pay.run(null)).toEqual([{ numUpdatedRows: 1n }])
    const queue = althing.queues.open(name)
    queue.process(() => add(db))
    expect(await queue.result((await queue.add(null)).id)).toEqual([{ numUpdatedRows: 1n }])
    expect(await balance()).toBe(2)
  })

  test('a workflow started in a transaction exists from the commit on, without a worker', async () => {
    const { name, pool } = await tenantOn(server)
    await using althing = await open(server.url, { timeout: '1m' })
    const order = althing.workflows.open(name)
    const large = 'x'.repeat(200_000)
    await postgres(pool).transaction(async (transaction) => {
      for (const id of ['a', 'b', 'c']) await order.start(id, { id, transaction })
      await order.start(large, { id: 'd', transaction })
      await expect(order.status('a')).rejects.toMatchObject({ code: 'not-found' })
      await expect(order.run(0, { transaction } as never)).rejects.toThrow('result after the commit')
      await expect(order.start(large.repeat(10), { transaction })).rejects.toMatchObject({
        code: 'too-large',
      })
      await expect((await opened()).workflows.open(name).start(0, { transaction })).rejects.toThrow(
        'on PostgreSQL',
      )
    })
    expect(await order.sendSignal('a', 'go')).toBe('accepted')
    expect(await order.signalWithStart('b', 'go', 0, { input: 'other' })).toMatchObject({ isNew: false })
    expect(await order.cancel('c')).toBe(true)
    for (const { state } of await Promise.all([order.status('d'), order.status('d')]))
      expect(state).toBe('running')
    await order.signal('d', 'go')
    althing.workflows.open(name, (saga, input) => saga.waitFor('go').then(() => input))
    expect(await Promise.all(['a', 'b', 'd'].map((id) => order.result(id)))).toEqual(['a', 'b', large])
    await expect(order.result('c')).rejects.toThrow('cancelled')
  })
})
