import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { compute, type Entry } from '../entry.ts'
import { httpClient } from '../http-client.ts'

export const entry: Entry = {
  description: 'Express with the middleware, and a handler that computes for 4 ms',
  start: async (spawn) => ({ address: await spawn('') }),
  async serve() {
    const { default: express } = await import('express')
    const { open } = await import('althing')
    const { createMiddleware } = await import('althing/express')
    const app = express()
    app.use(createMiddleware({ althing: await open('memory:') }))
    app.get('/', (_, response) => {
      compute(4)
      response.end('ok')
    })
    const server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  },
  connect: async (address, role) => httpClient(address, role, () => 'GET / HTTP/1.1\r\nhost: shop\r\n\r\n'),
}
