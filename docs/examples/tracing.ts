import { annotate, open, trace } from 'althing'
import { createMiddleware } from 'althing/express'
import express from 'express'
import pg from 'pg'

const althing = await open('memory:', { traces: { service: 'shop', pg } })
const app = express()
app.use(createMiddleware({ althing }))

app.use((request, _response, next) => {
  annotate({ tenant: request.get('x-tenant') ?? 'none' })
  next()
})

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
