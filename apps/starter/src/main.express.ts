import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { open, shutdown } from 'althing'
import { createMiddleware } from 'althing/express'
import express from 'express'
import { isName, notAnItem, notAnOrder, notOpen, parseOrder } from './order.ts'
import { althingUrl, host, port } from './settings.ts'
import { Shop } from './shop.ts'

const althing = await open(althingUrl)
const shop = new Shop(althing)

const app = express()
// Answers /livez and /readyz, and gives each request a deadline.
app.use(createMiddleware({ althing, health: {}, deadline: '10s' }))
app.use(express.json())

app.post('/orders', async (request, response) => {
  const order = parseOrder(request.body)
  if (order === undefined) return response.status(400).json(notAnOrder)
  await shop.place(order)
  return response.status(202).json(order)
})

app.post('/orders/:id/packed', async ({ params: { id } }, response) => {
  if (!isName(id) || !(await shop.markPacked(id))) return response.status(404).json(notOpen)
  return response.status(202).json({ id })
})

app.get('/sales/:item', async ({ params: { item } }, response) => {
  if (!isName(item)) return response.status(400).json(notAnItem)
  return response.json(await shop.salesOf(item))
})

const server = app.listen(port, host)
await once(server, 'listening')
shop.startWorker()
// On SIGTERM or Ctrl-C: finishes requests and jobs, then closes Althing.
shutdown({ althing, servers: [server] })
console.log(`Listening on http://${host}:${(server.address() as AddressInfo).port}`)
