import { setTimeout } from 'node:timers/promises'
import { open, reject } from 'althing'

const althing = await open('memory:')
const orders = althing.topics.open<{ total: number }>('orders', { partitions: 4 })

await orders.publish({ total: 7 }, { key: 'ada' })

const worker = orders.process('billing', ({ key, data, offset }) => {
  console.log(key, data.total, offset) // ada 7 0
})

while ((await orders.lag('billing')).total > 0) await setTimeout(50)
await worker.close()

orders.process(
  'invoices',
  ({ data }) => {
    if (data.total < 0) throw reject('the total is negative')
  },
  { attempts: 5, backoff: { first: '2s' } },
)

await orders.configure({ retention: { time: '7d', size: '1GiB' } })

await orders.publishMany([
  { key: 'ada', data: { total: 5 } },
  { key: 'ada', data: { total: 9 } },
])

const consumer = orders.consume('shipping', { commit: 'manual' })
for await (const message of consumer) {
  await consumer.commit(message)
  if (message.data.total === 9) break
}
console.log((await orders.lag('shipping')).total) // 0

let revenue = 0
for await (const { data } of orders.read({ until: 'end' })) revenue += data.total
console.log(revenue) // 21

await althing.close()
