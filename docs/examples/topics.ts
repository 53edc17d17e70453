import { open } from 'althing'

const althing = await open('memory:')
const orders = althing.topics.topic<{ total: number }>('orders', { partitions: 4 })

await orders.publish({ total: 7 }, { key: 'ada' })

for await (const { key, data, offset } of orders.consume('billing')) {
  console.log(key, data.total, offset) // ada 7 0
  break
}
await althing.close()
