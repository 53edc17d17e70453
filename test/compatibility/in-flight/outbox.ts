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
