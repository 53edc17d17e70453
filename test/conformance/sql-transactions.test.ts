import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { openShop } from '../../docs/examples/outbox-postgres.ts'
import type { Booking } from '../../src/blocks/transactions/sim/bank.ts'
import { expectContract } from '../../src/blocks/transactions/commit/participant-contract.test-support.ts'
import { mysql, postgres } from '../../src/blocks/transactions/index.ts'
import { booksIn, opened, testSql } from '../../src/blocks/transactions/sql/sql-cases.test-support.ts'
import { open } from '../../src/index.ts'
import { readText } from '../architecture/source-tree.ts'
import { isOnPath } from '../engines/servers/is-on-path.ts'
import { startMariadb } from '../engines/servers/mariadb-server.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'

describe.skipIf(!isOnPath('mariadbd'))('transactions in MariaDB', () => {
  let server: Awaited<ReturnType<typeof startMariadb>>
  beforeAll(async () => {
    server = await startMariadb()
  })
  afterAll(() => server.stop())
  testSql(() => mysql(server.pool))

  test('a signal ends the statement, and rolls back a nested transaction too', async () => {
    const database = mysql(server.pool)
    const { add, read } = await booksIn(database)
    const stop = new AbortController()
    const slow = 'select benchmark(100000000000, 1)'
    const running = async () =>
      (await server.pool.query('select id from information_schema.processlist where info = ?', [slow]))[0]
    const ended = database
      .transaction(
        async (db) => {
          await db.query('begin')
          await add(db, 'nested', { balance: 1 })
          await db.query('commit')
          await db.query(slow)
        },
        { signal: stop.signal, isolation: 'serializable' },
      )
      .catch(String)
    await expect.poll(running).toHaveLength(1)
    stop.abort(new Error('stopped'))
    await expect.poll(running).toHaveLength(0)
    expect([await ended, (await read('nested')).balance]).toEqual(['Error: stopped', 0])
  })
})

describe.skipIf(postgresUnavailable() !== undefined)('transactions in PostgreSQL', () => {
  let server: PostgresServer
  let pool: pg.Pool
  beforeAll(async () => {
    server = await PostgresServer.start({ max_prepared_transactions: '10' })
    pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
  })
  afterAll(() => pool.end().then(() => server.stop()))
  testSql(() => postgres(pool))

  test("a message goes to its outbox's table, whatever the transaction's search_path", async () => {
    await server.query('create schema if not exists acme')
    const ofTenant = new pg.Pool({ connectionString: server.url, options: '-c search_path=acme' })
    onTestFinished(() => ofTenant.end())
    await using althing = await open('memory:')
    const sent = { acme: [] as unknown[], web: [] as unknown[] }
    const relayed = async (name: keyof typeof sent, source: pg.Pool) => {
      const outbox = await althing.transactions.outbox(name, postgres(source), { table: 'tenants' })
      outbox.relay({ to: { send: ({ data }) => sent[name].push(data) } })
      return outbox
    }
    const web = await relayed('web', pool)
    await relayed('acme', ofTenant)
    for (const data of ['acme', 'missing', 'public'])
      await postgres(pool).transaction(async (db) => {
        await db.query(`set local search_path to ${data}`)
        await web.add(db, { topic: 'invoices', key: 'a', data })
      })
    await expect.poll(() => sent).toEqual({ acme: [], web: ['acme', 'missing', 'public'] })
  })

  test('two tables under one name are both relayed', async () => {
    const [{ transactions }, sent] = [await opened(), [] as unknown[]]
    for (const table of ['east', 'west']) {
      const outbox = await transactions.outbox('regions', postgres(pool), { table })
      await postgres(pool).transaction((db) => outbox.add(db, { topic: 'invoices', data: table }))
      outbox.relay({ to: { send: ({ data }) => sent.push(data) } })
      await expect.poll(() => sent, { timeout: 60_000 }).toContain(table)
    }
    expect(sent).toEqual(['east', 'west'])
  })

  test('a prepared transaction bears repeated, late and racing calls', async () => {
    const { transactions } = await opened()
    const { add, read } = await booksIn(postgres(pool))
    const party = await transactions.preparedParticipant(
      postgres(pool),
      async (db, { account, amount, isRefused }: Booking) => {
        await add(db, account, { balance: amount })
        if (isRefused === true) throw new Error('the account is closed')
      },
    )
    await expectContract(party, read, 'prepared')
    expect(await server.query('select gid from pg_prepared_xacts')).toEqual([])
    expect(() => transactions.coordinator('a', { party }, { protocol: '3pc' })).toThrow(
      'participants.party.precommit',
    )
  })

  test('work that swallows a failed statement does not vote yes', async () => {
    const { transactions } = await opened()
    const party = await transactions.preparedParticipant(postgres(pool), (db) =>
      db.query('select 1 / 0').catch(() => {}),
    )
    await expect(party.prepare({ id: 'swallowed', attempt: 1 }, null)).rejects.toThrow('rolled back')
  })

  test('a message whose transaction commits late is not passed over', async () => {
    const outbox = await (await opened()).transactions.outbox('late', postgres(pool), { table: 'late' })
    const got: unknown[] = []
    outbox.relay({ to: { send: ({ data }) => got.push(data) } })
    await expect(outbox.add(pool, { topic: 't', data: 'outside' })).rejects.toThrow('not the pool')
    await postgres(pool).transaction(async (slow) => {
      await outbox.add(slow, { topic: 't', data: 'slow' })
      await postgres(pool).transaction((quick) => outbox.add(quick, { topic: 't', data: 'quick' }))
      await expect.poll(() => got).toEqual(['quick'])
    })
    await expect.poll(() => got).toEqual(['quick', 'slow'])
  })

  test('the program on the page of the outbox makes an invoice of an order', async () => {
    await pool.query('create table orders (id text); create table invoices (id text)')
    const order = await openShop(await opened(), pool)
    await order('7')
    await expect.poll(() => server.query('select id from invoices')).toEqual([{ id: '7' }])
    expect(readText('docs/guides/transactions.md')).toContain(readText('docs/examples/outbox-postgres.ts'))
  })
})
