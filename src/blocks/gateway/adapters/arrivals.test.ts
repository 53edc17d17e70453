import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import type { ProxyHandler } from '../../../core/contracts/http.ts'
import { cleanUp, proxyTo, ScriptedHandler, upstream } from './test-bed.test-support.ts'

test('requests do not keep new connections waiting', async () => {
  const address = await upstream((_, response) => response.end())
  let begun = 0
  const begunBeforeWork: number[] = []
  const handler: ProxyHandler = {
    begin: (request) => {
      begun += 1
      const exchange = new ScriptedHandler(address).begin(request)
      return {
        ...exchange,
        next: () => {
          begunBeforeWork.push(begun)
          return exchange.next()
        },
      }
    },
  }
  const proxy = await proxyTo(handler)
  const clients = Array.from({ length: 40 }, () => {
    const socket = connect(Number(proxy.address.split(':')[1]), '127.0.0.1')
    cleanUp(() => socket.destroy())
    socket.write('GET / HTTP/1.1\r\nHost: shop\r\n\r\n')
    return once(socket, 'data')
  })
  await Promise.all(clients)
  expect(begunBeforeWork).toHaveLength(40)
  // One connection is accepted in a turn of the event loop: without care, the first request is served when one or two have come.
  expect(begunBeforeWork[0]).toBeGreaterThan(30)
})
