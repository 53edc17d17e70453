import { annotate, open, trace } from 'althing'

const althing = await open('memory:', { traces: { service: 'shop' } })
await althing.store.put('stock', 7)

const order = (customer: string) =>
  trace('order', async () => {
    annotate({ 'order.customer': customer })
    return await althing.locks.with('stock', {}, ({ fence }) =>
      althing.store.update('stock', (left) => Number(left) - 1, { fence }),
    )
  })

console.log(`ada has ordered, ${await order('ada')} are left`)
await althing.close()
