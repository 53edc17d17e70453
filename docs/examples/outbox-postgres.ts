import type { Althing } from 'althing'
import { postgres } from 'althing/transactions'
import type pg from 'pg'

export async function openShop(althing: Althing, pool: pg.Pool) {
  const database = postgres(pool)
  const outbox = await althing.transactions.outbox('shop', database)
  const inbox = await althing.transactions.inbox(database)
  outbox.relay()

  const invoices = althing.queues.open<string>('invoices', { perKey: { concurrency: 1 } })
  invoices.process((job) =>
    inbox.once(job.id, (db) => db.query('insert into invoices values ($1)', [job.data])),
  )

  return (order: string) =>
    database.transaction(async (db) => {
      await db.query('insert into orders values ($1)', [order])
      await outbox.add(db, { topic: 'invoices', key: order, data: order })
    })
}
