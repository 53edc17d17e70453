import type { Althing } from 'althing'
import type { Kysely } from 'kysely'

export function openShop(althing: Althing, db: Kysely<Record<'orders' | 'invoices', { id: string }>>) {
  const invoices = althing.queues.open<string>('invoices')

  invoices.process((job) =>
    db.transaction().execute(async (transaction) => {
      await transaction.insertInto('invoices').values({ id: job.data }).execute()
      await job.complete(transaction)
    }),
  )

  return (id: string) =>
    db.transaction().execute(async (transaction) => {
      await transaction.insertInto('orders').values({ id }).execute()
      return await invoices.add(id, { transaction })
    })
}
