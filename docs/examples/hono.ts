import { once } from 'node:events'
import { serve } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import { open, shutdown } from 'althing'
import { type AlthingEnv, createHttpCache, createIdempotency, createMiddleware, withLock } from 'althing/hono'

const althing = await open(process.env['ALTHING_URL'] ?? 'file:./data', {
  traces: { service: 'shop' },
})
const port = Number(process.env['PORT'] ?? 3000)

const orders = althing.queues.open<{ id: string; item: string }>('orders')
const products = althing.caches.open('products', { ttl: '5m', load: async (id) => ({ id, euros: 20 }) })
const pages = createHttpCache({ cache: althing.caches.open('pages') })
const user = (context: Context) => context.req.header('x-user')
const account = (context: Context<AlthingEnv>) => `accounts/${context.req.param('id')}`

const app = new Hono<AlthingEnv>()
const limit = { calls: 1_000, every: '1m', shared: true, by: user }
app.use(createMiddleware({ althing, limit, deadline: '30s', health: {} }))

app.get('/products/:id', async (context) => context.json(await products.get(context.req.param('id'))))
const news = pages.fetch(() => new Response('News', { headers: { 'cache-control': 'public, max-age=60' } }))
app.get('/news', (context) => news(context.req.raw))
app.post('/orders', createIdempotency({ althing, caller: user }), async (context) =>
  context.json({ job: (await orders.add(await context.req.json())).id }, 202),
)
app.post(
  '/accounts/:id/deposits',
  withLock({ althing, name: account }, async (context, { fence }) => {
    const { store } = context.var.althing
    const balance = Number((await store.get(account(context)))?.value ?? 0) + 1
    await store.put(account(context), balance, { fence })
    return context.json({ balance })
  }),
)

orders.process(({ data, fence }) => althing.store.put(`receipts/${data.id}`, data.item, { fence }), {
  concurrency: 10,
})
await althing.cron.schedule({ name: 'report', schedule: '@daily', run: () => console.log('a new day') })

const server = serve({ fetch: app.fetch, port, hostname: '127.0.0.1' })
shutdown({ althing, servers: [server] })
await once(server, 'listening')
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
