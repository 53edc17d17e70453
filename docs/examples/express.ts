import { once } from 'node:events'
import express, { type Request, type Response } from 'express'
import { open, shutdown } from 'althing'
import { createHttpCache, createIdempotency, createMiddleware, withLock } from 'althing/express'

const althing = await open(process.env['ALTHING_URL'] ?? 'file:./data', {
  traces: { service: 'shop' },
})
const port = Number(process.env['PORT'] ?? 3000)

const orders = althing.queues.open<{ id: string; item: string }>('orders')
const products = althing.caches.open('products', { ttl: '5m', load: async (id) => ({ id, euros: 20 }) })
const pages = createHttpCache({ cache: althing.caches.open('pages') })
const user = (request: Request) => request.get('x-user')
const account = (request: Request) => `accounts/${String(request.params['id'])}`

const app = express()
const limit = { calls: 1_000, every: '1m', shared: true, by: user }
app.use(createMiddleware({ althing, limit, deadline: '30s', health: {} }))
app.use(express.json())

app.get('/products/:id', async (request, response) => response.json(await products.get(request.params.id)))
app.get('/news', pages.middleware, (_, response) =>
  response.set('cache-control', 'public, max-age=60').send('News'),
)
app.post('/orders', createIdempotency({ althing, caller: user }), async (request, response) => {
  response.status(202).json({ job: (await orders.add(request.body)).id })
})
app.post(
  '/accounts/:id/deposits',
  withLock({ althing, name: account }, async (request, response: Response, { fence }) => {
    const { store } = request.althing
    const balance = Number((await store.get(account(request)))?.value ?? 0) + 1
    await store.put(account(request), balance, { fence })
    response.json({ balance })
  }),
)

orders.process(({ data, fence }) => althing.store.put(`receipts/${data.id}`, data.item, { fence }), {
  concurrency: 10,
})
await althing.cron.schedule({ name: 'report', schedule: '@daily', run: () => console.log('a new day') })

const server = app.listen(port, '127.0.0.1')
shutdown({ althing, servers: [server] })
await once(server, 'listening')
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
