import { fastify, type FastifyRequest } from 'fastify'
import { open, shutdown } from 'althing'
import { createHttpCache, createIdempotency, createPlugin, withLock } from 'althing/fastify'

const althing = await open(process.env['ALTHING_URL'] ?? 'file:./data', {
  traces: { service: 'shop' },
})
const port = Number(process.env['PORT'] ?? 3000)

const orders = althing.queues.open<{ id: string; item: string }>('orders')
const products = althing.caches.open('products', { ttl: '5m', load: async (id) => ({ id, euros: 20 }) })
const pages = createHttpCache({ cache: althing.caches.open('pages') })
type WithId = FastifyRequest<{ Params: { id: string } }>
const user = (request: FastifyRequest) => request.headers['x-user']?.toString()
const account = (request: WithId) => `accounts/${request.params.id}`

const app = fastify()
const limit = { calls: 1_000, every: '1m', shared: true, by: user }
await app.register(createPlugin({ althing, limit, deadline: '30s', health: {} }))

app.get('/products/:id', (request: WithId) => products.get(request.params.id))
app.get('/news', { onRequest: pages.hook }, (_, reply) =>
  reply.header('cache-control', 'public, max-age=60').send('News'),
)
app.post<{ Body: { id: string; item: string } }>(
  '/orders',
  { preHandler: createIdempotency({ althing, caller: user }) },
  async (request, reply) => reply.code(202).send({ job: (await orders.add(request.body)).id }),
)
app.post(
  '/accounts/:id/deposits',
  withLock({ althing, name: account }, async (request, _, { fence }) => {
    const { store } = request.server.althing
    const balance = Number((await store.get(account(request)))?.value ?? 0) + 1
    await store.put(account(request), balance, { fence })
    return { balance }
  }),
)

await app.ready()
orders.process(({ data, fence }) => althing.store.put(`receipts/${data.id}`, data.item, { fence }), {
  concurrency: 10,
})
await althing.cron.schedule({ name: 'report', schedule: '@daily', run: () => console.log('a new day') })

shutdown({ althing, app })
await app.listen({ port, host: '127.0.0.1' })
await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
