import { open } from 'althing'

const althing = await open('memory:')
const orders = althing.topics.open<number>('orders')
const invoices = althing.topics.open<string>('invoices')
await orders.publish(7)

const consumer = orders.consume('billing')
for await (const message of consumer) {
  await consumer.transaction(message, async (tx) => {
    const total = ((await tx.get<number>('total')) ?? 0) + message.data
    tx.put('total', total)
    tx.publish(invoices, `${total} so far`)
  })
  break
}

for await (const { data } of invoices.read({ until: 'end' })) console.log(data) // 7 so far
await althing.close()
