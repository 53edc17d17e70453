import assert from 'node:assert/strict'
import { postgres } from 'althing/transactions'
import type pg from 'pg'
import { eventually } from '../../processes/support/eventually.ts'
import { century, neverAgain, type Scenario } from './scenario.ts'

/** Unsent messages and a handled one, in tables of the application's own database. */
export const outboxIn = (pool: pg.Pool): Scenario => ({
  async begin({ transactions }, release) {
    const database = release.transactions.postgres(pool)
    const outbox = await transactions.outbox('shop', database)
    for (const data of [1, 2])
      await database.transaction((db) => outbox.add(db, { topic: 'invoices', key: 'größe', data }))
    const inbox = await transactions.inbox(database, { keepFor: century })
    await inbox.once('größe', async () => {})
  },
  async resume({ transactions, queues }) {
    const database = postgres(pool)
    const outbox = await transactions.outbox('shop', database)
    await database.transaction((db) => outbox.add(db, { topic: 'invoices', key: 'größe', data: 3 }))
    const sent: unknown[] = []
    queues.open('invoices', { perKey: { concurrency: 1 } }).process(({ data }) => sent.push(data))
    outbox.relay()
    await eventually('the relay sends', () => sent.includes(3))
    assert.deepEqual(sent, [1, 2, 3])
    const inbox = await transactions.inbox(database, { keepFor: century })
    await inbox.once('größe', neverAgain)
  },
})

/** An undelivered signal from a SQL transaction, and an ended workflow with a SQL step. */
export const sqlWorkflowsIn = (pool: pg.Pool): Scenario => ({
  async begin({ workflows }, release) {
    const database = release.transactions.postgres(pool)
    const run = { id: '1', keepFor: century } as const
    await workflows
      .open('booked', (workflow) => workflow.transaction('book', database, () => 'private'))
      .run(null, run)
    const order = workflows.open('signalled')
    await order.start(null, run)
    await database.transaction((transaction) => order.signal('1', 'paid', 30, { transaction }))
  },
  async resume({ workflows }) {
    assert.equal(
      await workflows.open('signalled', async (workflow) => await workflow.waitFor('paid')).result('1'),
      30,
    )
    await assert.rejects(workflows.open('booked').erase('1'), /SQL step/)
    await workflows.open('booked').erase('1', { databases: [postgres(pool)] })
    // Its schema depends on the release that created it.
    const { rows } = await pool.query<{ name: string }>(
      "select oid::regclass::text as name from pg_class where relname = 'althing_steps' and relkind = 'r'",
    )
    assert.equal(rows.length, 1)
    assert.equal((await pool.query(`select from ${rows[0]?.name} where result is not null`)).rowCount, 0)
  },
})
