import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { open, shutdown } from 'althing'
import { createMiddleware } from 'althing/hono'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { isName, notAnItem, notAnOrder, notOpen, parseOrder } from './order.ts'
import { althingUrl, host, port } from './settings.ts'
import { Shop } from './shop.ts'

const althing = await open(althingUrl)
const shop = new Shop(althing)

const app = new Hono()
// Answers /livez and /readyz, and gives each request a deadline.
app.use(createMiddleware({ althing, health: {}, deadline: '10s' }))

app.post('/orders', bodyLimit({ maxSize: 100_000 }), async (context) => {
  const order = parseOrder(await context.req.json().catch(() => undefined))
  if (order === undefined) return context.json(notAnOrder, 400)
  await shop.place(order)
  return context.json(order, 202)
})

app.post('/orders/:id/packed', async (context) => {
  const id = context.req.param('id')
  if (!isName(id) || !(await shop.markPacked(id))) return context.json(notOpen, 404)
  return context.json({ id }, 202)
})

app.get('/sales/:item', async (context) => {
  const item = context.req.param('item')
  if (!isName(item)) return context.json(notAnItem, 400)
  return context.json(await shop.salesOf(item))
})

const server = serve({ fetch: app.fetch, port, hostname: host })
await once(server, 'listening')
shop.startWorker()
// On SIGTERM or Ctrl-C: finishes requests and jobs, then closes Althing.
shutdown({ althing, servers: [server] })
console.log(`Listening on http://${host}:${(server.address() as AddressInfo).port}`)
