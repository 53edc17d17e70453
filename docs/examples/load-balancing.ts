import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { open } from 'althing'
import { createGateway } from 'althing/traffic'

const worker = createServer((_request, response) => response.end('hello'))
await new Promise<void>((resolve) => worker.listen(0, '127.0.0.1', resolve))
const althing = await open('memory:')
const address = `127.0.0.1:${(worker.address() as AddressInfo).port}`
await althing.discovery.register({ service: 'shop', id: 'worker-1', address })

const gateway = await createGateway(althing, {
  service: 'shop',
  listen: '127.0.0.1:0',
  slowStart: '30s',
  hangAfter: '2s',
  clientRequestsPerSecond: 20,
  cookie: { secrets: ['the same in all gateways'] },
})
const reply = await fetch(`http://${gateway.address}/`)
console.log(reply.headers.get('x-althing-node'), reply.headers.has('set-cookie')) // worker-1 true

await gateway.drain({ within: '1s' })
await althing.close()
worker.closeAllConnections()
worker.close()
