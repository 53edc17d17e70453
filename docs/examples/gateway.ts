import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { open } from 'althing'
import { createGateway } from 'althing/traffic'

const althing = await open('memory:')

const orders = createServer((request, response) => response.end(`orders got ${request.url}`))
await new Promise<void>((resolve) => orders.listen(0, '127.0.0.1', resolve))
const { port } = orders.address() as AddressInfo
await althing.discovery.register({ service: 'orders', address: `127.0.0.1:${port}` })

const gateway = await createGateway(althing, {
  listen: '127.0.0.1:0',
  routes: [{ service: 'shop' }, { service: 'orders', path: '/orders', stripPrefix: true }],
})

const reply = await fetch(`http://${gateway.address}/orders/7`)
console.log(await reply.text()) // orders got /7
const requestId = reply.headers.get('x-request-id') ?? ''
console.log(gateway.why({ requestId })?.rule) // /orders

await gateway.drain({ within: '1s' })
await althing.close()
orders.close()
