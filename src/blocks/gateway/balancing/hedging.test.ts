import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { request } from 'undici'
import { afterEach, describe, expect, test } from 'vitest'
import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { NodeHttpProxyHost } from '../adapters/http-proxy.ts'
import { NodeLogger } from '../../../world/logger.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { createGateway, type Gateway, type GatewayOptions } from '../gateway.ts'
import { HandTimers } from '../gateway-test-bed.test-support.ts'
import { GivenLiveSet } from './given-live-set.test-support.ts'
import { instanceOf } from '../sim/instance-of.ts'
import { Hedging } from './hedging.ts'

const cleanups: (() => unknown)[] = []
let timers = new HandTimers()
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

/** Instances `a`, `b`, … by what they do with a request. The gateway's time passes only when they say so. */
async function gatewayBefore(
  options: Partial<GatewayOptions>,
  ...listeners: ((request: IncomingMessage, response: ServerResponse) => void)[]
): Promise<Gateway> {
  const instances = await Promise.all(
    listeners.map(async (listener, i) => {
      const server = createServer(listener).listen(0, '127.0.0.1')
      await once(server, 'listening')
      cleanups.push(() => {
        server.closeAllConnections()
        server.close()
      })
      const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
      return instanceOf('abc'.charAt(i), { address })
    }),
  )
  timers = new HandTimers()
  const liveSet = new GivenLiveSet()
  liveSet.set(instances)
  const gateway = await createGateway(
    {
      world: createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') }),
      http: new NodeHttpProxyHost(timers),
      directory: { watch: () => liveSet },
    },
    { service: 'shop', listen: '127.0.0.1:0', balancer: 'round-robin', ...options },
  )
  cleanups.push(() => gateway.close())
  return gateway
}

describe('hedged requests', () => {
  test('an instance that hangs keeps no reader waiting, and gets no second try', async () => {
    const hung: ServerResponse[] = []
    const gateway = await gatewayBefore(
      { hedgeAfter: 5 },
      (_request, response) => {
        hung.push(response)
        timers.pass(5)
      },
      (_request, response) => response.end('here'),
    )
    for (let i = 0; i < 6; i++) {
      const { body, headers } = await request(`http://${gateway.address}/`)
      expect([await body.text(), headers['x-althing-node']]).toEqual(['here', 'b'])
    }
    expect(gateway.metrics()).toMatchObject({ hedges: 3, hedgesWon: 3 })
    // The attempts that lost are cut, and burden nobody.
    for (const response of hung) if (!response.closed) await once(response, 'close')
    expect(gateway.instances()).toMatchObject([{ requests: 0 }, { requests: 0 }])
    const hedged = gateway.recentRoutes().find(({ attempts }) => attempts.length === 2)
    expect(hedged?.attempts).toMatchObject([
      { instanceId: 'a', failure: 'not waited for' },
      { instanceId: 'b', reason: 'hedge' },
    ])
  })

  test('the first instance wins when it replies first', async () => {
    let answer: (() => void) | undefined
    const gateway = await gatewayBefore(
      { hedgeAfter: 5 },
      (_request, response) => {
        answer = () => response.end('first')
        timers.pass(5)
      },
      () => answer?.(),
    )
    const { body } = await request(`http://${gateway.address}/`)
    expect(await body.text()).toBe('first')
    expect(gateway.metrics()).toMatchObject({ hedges: 1, hedgesWon: 0, replies: { '2xx': 1 } })
    expect(gateway.instances()).toMatchObject([{ requests: 0 }, { requests: 0 }])
  })

  test('when one of the two fails, the other is waited for', async () => {
    const waiting: ServerResponse[] = []
    const gateway = await gatewayBefore(
      { hedgeAfter: 5 },
      (_request, response) => {
        waiting.push(response)
        timers.pass(5)
      },
      (_request, response) => {
        response.once('close', () => waiting[0]?.end('late'))
        response.destroy()
      },
    )
    const { body } = await request(`http://${gateway.address}/`)
    expect(await body.text()).toBe('late')
    expect(gateway.metrics()).toMatchObject({ hedges: 1, hedgesWon: 0, failures: { reset: 1 } })
  })

  test.each([
    ['POST', undefined],
    ['PUT', 'text'],
    ['GET', 'text'],
  ])('%s with the body %s is never sent twice', async (method, body) => {
    let asked = 0
    const slow = (_request: IncomingMessage, response: ServerResponse): void => {
      asked += 1
      timers.pass(5)
      response.end('done')
    }
    const gateway = await gatewayBefore({ hedgeAfter: 5 }, slow, slow)
    const reply = await request(`http://${gateway.address}/`, { method: method as 'POST', body })
    expect(await reply.body.text()).toBe('done')
    expect([asked, gateway.metrics().hedges]).toEqual([1, 0])
  })

  test('the retry budget pays', async () => {
    const slow = (_request: IncomingMessage, response: ServerResponse): void => {
      timers.pass(5)
      response.end('slow')
    }
    const options = { hedgeAfter: 5, retryRatio: 0, retriesPerSecondMin: 0 }
    const gateway = await gatewayBefore(options, slow, slow)
    const { body } = await request(`http://${gateway.address}/`)
    expect(await body.text()).toBe('slow')
    expect(gateway.metrics()).toMatchObject({ hedges: 0, retriesDenied: 1 })
  })
})

describe('the time after which a second instance is asked', () => {
  const get: ProxyRequest = { method: 'GET', target: '/', headers: {}, remoteAddress: '', isUpgrade: false }

  test('is off by default', () => {
    expect(new Hedging(undefined).afterMs(get)).toBeUndefined()
  })

  test('is the time of the slowest twentieth, once enough replies have come', () => {
    const hedging = new Hedging('p95')
    for (let ms = 1; ms < 40; ms++) hedging.replied(ms)
    expect(hedging.afterMs(get)).toBeUndefined()
    for (let ms = 40; ms <= 100; ms++) hedging.replied(ms)
    expect(hedging.afterMs(get)).toBe(96)
    for (let i = 0; i < 520; i++) hedging.replied(7)
    expect(hedging.afterMs(get)).toBe(7)
  })

  test.each([
    { method: 'POST' },
    { method: 'DELETE' },
    { isUpgrade: true },
    { headers: { 'content-length': '1' } },
    { headers: { 'transfer-encoding': 'chunked' } },
  ])('is never for %o', (change) => {
    expect(new Hedging(5).afterMs({ ...get, ...change })).toBeUndefined()
  })
})
