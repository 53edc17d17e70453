import { open } from 'althing'

const althing = await open('memory:') // or 'file:./data', or 'althing://HOST:7400'
const receipts = althing.queues.open('receipts')

const job = await receipts.writes({ order: 42 })
await althing.store.transaction().thenPut('orders/42', { item: 'lamp' }).include(job).commit()

receipts.process(({ data }) => console.log('sending receipt', data))
await receipts.result(job.id)
await althing.close()
