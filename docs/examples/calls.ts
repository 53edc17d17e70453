import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { open } from 'althing'

interface Orders {
  'GET /orders/{id}': { answer: { id: string; items: number } }
}

const server = createServer((request, response) => {
  response.setHeader('content-type', 'application/json')
  response.end(JSON.stringify({ id: request.url?.split('/').at(-1), items: 2 }))
})
await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))

const althing = await open('memory:')
const { port } = server.address() as AddressInfo
await althing.discovery.register({ service: 'orders', address: `127.0.0.1:${port}` })

const orders = althing.calls.to<Orders>('orders')
const order = await orders.call('GET /orders/{id}', { params: { id: '42' } })
console.log(`order ${order.id} has ${order.items} items`)

await althing.close()
server.close()
