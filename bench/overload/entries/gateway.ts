import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { compute, type Entry } from '../entry.ts'
import { httpClient } from '../http-client.ts'

export const entry: Entry = {
  description: 'the gateway before a plain Node.js server whose handler computes for 4 ms',
  start: async (spawn) => ({ address: await spawn(await spawn('')) }),
  async serve(upstream) {
    if (upstream !== '')
      return await (await import('../../gateway/node-proxies.ts')).nodeProxies.althing([upstream])
    const server = createServer((_, response) => {
      compute(4)
      response.end('ok')
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  },
  connect: async (address, role) => httpClient(address, role, () => 'GET / HTTP/1.1\r\nhost: shop\r\n\r\n'),
}
