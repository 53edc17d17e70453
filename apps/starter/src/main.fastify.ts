import { open, shutdown } from 'althing'
import { createMiddleware } from 'althing/fastify'
import { fastify } from 'fastify'
import { isName, notAnItem, notAnOrder, notOpen, parseOrder } from './order.ts'
import { althingUrl, host, port } from './settings.ts'
import { Shop } from './shop.ts'

const althing = await open(althingUrl)
const shop = new Shop(althing)

const app = fastify({ logger: { level: 'warn' } })
// Answers /livez and /readyz, and gives each request a deadline.
await app.register(createMiddleware({ althing, health: {}, deadline: '10s' }))

app.post('/orders', async (request, reply) => {
  const order = parseOrder(request.body)
  if (order === undefined) return reply.code(400).send(notAnOrder)
  await shop.place(order)
  return reply.code(202).send(order)
})

app.post<{ Params: { id: string } }>('/orders/:id/packed', async ({ params: { id } }, reply) => {
  if (!isName(id) || !(await shop.markPacked(id))) return reply.code(404).send(notOpen)
  return reply.code(202).send({ id })
})

app.get<{ Params: { item: string } }>('/sales/:item', async ({ params: { item } }, reply) => {
  if (!isName(item)) return reply.code(400).send(notAnItem)
  return shop.salesOf(item)
})

const url = await app.listen({ port, host })
shop.startWorker()
// On SIGTERM or Ctrl-C: finishes requests and jobs, then closes Althing.
shutdown({ althing, app })
console.log(`Listening on ${url}`)
