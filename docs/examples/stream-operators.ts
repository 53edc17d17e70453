import { open } from 'althing'
import { aggregates, type Flow, type WindowResult } from 'althing/streams'

const althing = await open('memory:')
const orders = althing.topics.open<{ item: string; at: number }>('orders')
const prices = althing.topics.open<number>('prices')
const charts = althing.topics.open<string[]>('charts')
const receipts = althing.topics.open<{ at: number; cents: number | undefined }>('receipts')
for (const [at, item] of ['lamp', 'lamp', 'desk', 'lamp', 'desk', 'pen'].entries())
  await orders.publish({ item, at })
for (const [key, cents] of Object.entries({ lamp: 900, desk: 4_500, pen: 20 }))
  await prices.publish(cents, { key })

const bestTwo = aggregates.top(2, (units: WindowResult<number>) => units.value)

function shop(flow: Flow): void {
  const sales = flow.from(orders, { time: (sale) => sale.at, maxDelay: '5s' })
  sales
    .keyBy((sale) => sale.item)
    .window('units', { size: '1h' }, aggregates.count())
    .keyBy((units) => units.startMs)
    .window('best', { size: '1h' }, bestTwo)
    .map(({ value }) => value.map(({ key }) => key))
    .to(charts)

  const table = flow.from(prices, { preload: true }).keyBy()
  sales
    .keyBy((sale) => sale.item)
    .lookup('price', table, (sale, cents) => ({ ...sale, cents }))
    .to(receipts)
}

const job = await althing.streams.run('shop', shop, { until: 'end' })
await job.done

for await (const { data } of charts.read({ until: 'end' })) console.log(data.join()) // lamp,desk
const paid: (number | undefined)[] = []
for await (const { data } of receipts.read({ until: 'end' })) paid[data.at] = data.cents
console.log(...paid) // 900 900 4500 900 4500 20
await althing.close()
