import { once } from 'node:events'
import { open, shutdown } from 'althing'
import { createMiddleware } from 'althing/express'
import express from 'express'
import { Server } from 'socket.io'

const { PORT = '3001', ALTHING_URL = 'memory:', WAREHOUSE = 'http://127.0.0.1:4000' } = process.env
const id = `shop-${PORT}`
const althing = await open(ALTHING_URL, { traces: { service: 'shop' } })
const app = express().use(createMiddleware({ althing }))

app.get('/stock', async (_, response) => {
  const answer = await fetch(`${WAREHOUSE}/stock`)
  response.json({ stock: await answer.json(), id })
})

const prices = althing.caches.open('prices', {
  load: async () => (await fetch(`${WAREHOUSE}/price`)).json(),
})
app.get('/price', async (_, response) => response.json(await prices.get('tea')))
app.put('/price/:value', async ({ params }, response) => {
  await fetch(`${WAREHOUSE}/price/${Number(params.value)}`, { method: 'PUT' })
  await prices.delete('tea')
  response.end()
})

app.post('/reports/:id', async ({ params }, response) => {
  await althing.compute.submit('report', null, { id: params.id, memory: '512MiB' })
  response.status(202).end()
})

const server = app.listen(Number(PORT), '127.0.0.1')
new Server(server).on('connection', (socket) => {
  let messages = 0
  socket.on('hello', () => socket.emit('reply', `${id} got message ${++messages}`))
})

await once(server, 'listening')
await althing.discovery.register({ service: 'shop', id, address: `127.0.0.1:${PORT}`, takeOver: true })
shutdown({ althing, servers: [server] })
console.log(`${id} is ready`)
