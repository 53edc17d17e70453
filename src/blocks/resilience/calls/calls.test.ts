import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, describe, expect, expectTypeOf, test } from 'vitest'
import { refusal } from '../../../core/contracts/errors.ts'
import { overloaded } from '../../../core/admission/overloaded.ts'
import { type Althing, open } from '../../althing.ts'
import { traceContextIn } from '../../../core/contracts/trace-context.ts'
import { withinScope } from '../../../core/block/call-scope.ts'
import type { OpenApi } from './service-api.ts'
import type { ServiceClient } from './service-client.ts'

interface Order {
  readonly id: string
  readonly items: number
}

interface OrdersApi {
  readonly 'GET /orders/{id}': { readonly answer: Order }
  readonly 'GET /orders': { readonly query: { readonly customer: string }; readonly answer: readonly Order[] }
  readonly 'POST /orders': { readonly body: { readonly items: number }; readonly answer: Order }
}

let althing: Althing
const servers: Server[] = []

beforeEach(async () => {
  althing = await open('memory:')
})

afterEach(async () => {
  await althing.close()
  for (const server of servers.splice(0)) {
    server.closeAllConnections()
    server.close()
  }
})

async function instance(
  id: string,
  answer: (request: IncomingMessage, response: ServerResponse, body: string) => void,
): Promise<Server> {
  const server = createServer(async (request, response) => {
    let body = ''
    for await (const chunk of request) body += String(chunk)
    answer(request, response, body)
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  await althing.discovery.register({ service: 'orders', id, address: `127.0.0.1:${port}` })
  return server
}

function json(response: ServerResponse, value: unknown, status = 200): void {
  response.writeHead(status, { 'content-type': 'application/json; charset=utf-8' }).end(JSON.stringify(value))
}

const quick = { rules: { retry: { backoff: { first: 1 } }, timeout: '5s' } } as const

describe('a client of a service', () => {
  test('calls an operation by its name, with what it is given', async () => {
    await instance('a', ({ method, url }, response, body) => json(response, { method, url, body }))
    const orders = althing.calls.to<OrdersApi>('orders')
    expect(await orders.call('GET /orders/{id}', { params: { id: 'a/b c' } })).toMatchObject({
      url: '/orders/a%2Fb%20c',
    })
    expect(await orders.call('GET /orders', { query: { customer: 'ä&b' } })).toMatchObject({
      url: '/orders?customer=%C3%A4%26b',
    })
    expect(await orders.call('POST /orders', { body: { items: 2 } })).toMatchObject({
      method: 'POST',
      body: '{"items":2}',
    })
    await expect(orders.call('GET /orders/{id}', { params: { id: '..' } })).rejects.toThrow('params.id')
  })

  test('shed calls open no breaker, eject no instance and soon get no retries', async () => {
    const seen = { a: 0, b: 0 }
    for (const id of ['a', 'b'] as const)
      await instance(id, (_, response) =>
        ++seen[id] % 10 === 0 ? json(response, {}) : json(response, { error: overloaded('http', 1) }, 503),
      )
    const rules = { retry: { backoff: { first: 1 }, budgetPerSecond: 0 } }
    const orders = althing.calls.to('orders', { rules, balancer: { policy: 'round-robin' } })
    const failures: unknown[] = []
    for (let i = 0; i < 60; i++) await orders.call('GET /').catch((error: unknown) => failures.push(error))
    expect(seen).toEqual({ a: 30, b: 30 })
    expect(failures).toMatchObject(Array(54).fill({ code: 'overloaded', outcome: 'none' }))
  })

  test.each([true, false])('timeouts open the breaker unless the service sheds: %s', async (sheds) => {
    await instance('a', () => {})
    const orders = althing.calls.to('orders', { rules: { retry: { attempts: 1 } } })
    const late = refusal('timeout', 'no answer')
    for (let i = 0; i < 20; i++)
      await orders.run(() => Promise.reject(sheds && i === 0 ? overloaded('http') : late)).catch(() => {})
    expect(await orders.run(() => true).catch(() => false)).toBe(sheds)
  })

  test("a caller's short deadline ejects no instance", async () => {
    for (const id of ['a', 'b']) await instance(id, () => {})
    const orders = althing.calls.to('orders', { balancer: { policy: 'round-robin', maxFailures: 1 } })
    const address = () => orders.run((at) => at.address)
    await address()
    const scope = { deadlineMs: althing.world.clock.monotonicMs() + 50, retriesLeft: 0 }
    const hurried = withinScope(scope, () =>
      orders.run(
        ({ signal }) => new Promise((_, fail) => signal.addEventListener('abort', () => fail(signal.reason))),
      ),
    )
    await expect(hurried).rejects.toMatchObject({ code: 'timeout' })
    expect(new Set([await address(), await address(), await address()]).size).toBe(2)
  })

  test('an instance that is gone costs no failed call, not even of a write', async () => {
    const gone = await instance('a', (_, response) => json(response, 'a'))
    await instance('b', (_, response) => json(response, 'b'))
    const orders = althing.calls.to('orders', quick)
    await orders.call('GET /', {})
    gone.closeAllConnections()
    await new Promise((resolve) => gone.close(resolve))
    for (let i = 0; i < 20; i++) expect(await orders.call('POST /', {})).toBe('b')
  })

  test('a write that may have been done is not repeated, but a read is', async () => {
    const seen: unknown[] = []
    await instance('a', ({ method }, response) => {
      seen.push(method)
      response.destroy()
    })
    const orders = althing.calls.to('orders', quick)
    await expect(orders.call('POST /', {})).rejects.toMatchObject({ code: 'unavailable', outcome: 'unknown' })
    await expect(orders.call('GET /', {})).rejects.toMatchObject({ code: 'unavailable' })
    expect(seen).toEqual(['POST', 'GET', 'GET', 'GET'])
  })

  test.each([
    [
      404,
      'nothing here',
      { code: 'not-found', outcome: 'none', details: { status: 404, body: 'nothing here' } },
    ],
    [422, '', { code: 'invalid-argument' }],
    [500, 'oops', { code: 'internal', outcome: 'unknown' }],
    [
      409,
      '{"error":{"code":"stale-token","message":"too old"}}',
      { code: 'stale-token', message: 'orders: too old' },
    ],
  ])('status %i becomes an error', async (status, text, error) => {
    await instance('a', (_, response) => response.writeHead(status).end(text))
    await expect(althing.calls.to('orders', quick).call('GET /', {})).rejects.toMatchObject(error)
  })

  test('passes on how much time and how many retries are left', async () => {
    await instance('a', ({ headers }, response) => json(response, headers))
    const orders = althing.calls.to('orders', quick)
    const scope = { deadlineMs: althing.world.clock.monotonicMs() + 3_000, retriesLeft: 2 }
    const headers = (await withinScope(scope, () => orders.call('GET /', {}))) as Record<string, string>
    expect(Number(headers['althing-deadline-ms'])).toBeGreaterThan(0)
    expect(Number(headers['althing-deadline-ms'])).toBeLessThanOrEqual(3_000)
    expect(headers['althing-retries-left']).toBe('2')
  })

  test('passes on the trace as it came in', async () => {
    await instance('a', ({ headers }, response) => json(response, headers))
    const sent = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'x=1,y=2' }
    const scope = { deadlineMs: Number.POSITIVE_INFINITY, retriesLeft: 0, trace: traceContextIn(sent) }
    const headers = await withinScope(scope, () => althing.calls.to('orders').call('GET /', {}))
    expect(headers).toMatchObject(sent)
  })

  test('ends with the request on whose behalf it is made', async () => {
    const client = new AbortController()
    await instance('a', () => client.abort())
    const scope = { deadlineMs: Infinity, retriesLeft: 5, signal: client.signal }
    await expect(
      withinScope(scope, () => althing.calls.to('orders').call('GET /', {})),
    ).rejects.toMatchObject({ code: 'aborted' })
    expect(scope.retriesLeft).toBe(5)
  })

  test('goes to another instance when one cannot serve, and with a write only when it has done nothing', async () => {
    const seen: string[] = []
    const refuse = (id: string, status: number) =>
      instance(id, ({ method }, response) => {
        seen.push(`${method} ${id}`)
        if (seen.length % 2 === 0) json(response, id)
        else response.writeHead(status).end()
      })
    await refuse('a', 429)
    await refuse('b', 429)
    const orders = althing.calls.to('orders', quick)
    for (let i = 0; i < 5; i++) await orders.call('POST /', {})
    expect(seen).toHaveLength(10)
    for (let i = 0; i < 10; i += 2) expect(new Set(seen.slice(i, i + 2)).size).toBe(2)
  })

  test('a status that is left after all attempts is an answer to `send`, with its body as it came', async () => {
    const bytes = Buffer.from([0xff, 0x00, 0xfe])
    await instance('a', (_, response) => response.writeHead(503).end(bytes))
    const answer = await althing.calls.to('orders', quick).send({ path: '/' })
    expect(answer.status).toBe(503)
    expect(Buffer.from(await new Response(answer.body).arrayBuffer())).toEqual(bytes)
  })

  test('keeps the first MiB of a failing answer, though its body never ends', async () => {
    await instance('a', (_, response) => response.writeHead(503).write(Buffer.alloc(2 ** 20 + 1, 'x')))
    const answer = await althing.calls.to('orders', quick).send({ path: '/' })
    expect([answer.status, (await answer.text()).length]).toEqual([503, 2 ** 20])
  })

  test('is the same one wherever it is asked for, with one set of options', () => {
    const orders = althing.calls.to('orders', quick)
    expect(althing.calls.to('orders')).toBe(orders)
    expect(althing.calls.to('orders', { rules: { ...quick.rules } })).toBe(orders)
    expect(() => althing.calls.to('orders', { rules: {} })).toThrow('with different options')
    expect(() => althing.calls.to('payments', { balancer: { policy: 'x' as 'random' } })).toThrow('policy')
  })

  test('what cannot be sent is said so, and is not held against the instance', async () => {
    await instance('a', (_, response) => json(response, 1))
    const orders = althing.calls.to('orders', quick)
    const wrong = orders.call('GET /', { headers: { 'x-name': 'a\nb' } })
    await expect(wrong).rejects.toMatchObject({ code: 'invalid-argument' })
    expect(await orders.call('GET /', { headers: { 'Content-Type': 'text/plain' } })).toBe(1)
  })

  test('serves libraries that take a fetch', async () => {
    await instance('a', (_, response) =>
      response.writeHead(201, { 'set-cookie': ['a=1', 'b=2'] }).end('made'),
    )
    const response = await althing.calls
      .to('orders')
      .fetch('http://any/orders', { method: 'POST', body: 'x' })
    expect([response.status, await response.text()]).toEqual([201, 'made'])
    expect(response.headers.getSetCookie()).toEqual(['a=1', 'b=2'])
  })

  test('an untyped call needs no client of its own', async () => {
    await instance('a', ({ url }, response) => response.end(url))
    const answer = await althing.calls.call('orders', { path: '/orders?x=1' })
    expect(await answer.text()).toBe('/orders?x=1')
  })

  test('a service without instances is unavailable, and nothing was done', async () => {
    const rules = { retry: { attempts: 1 } }
    await expect(althing.calls.to('payments', { rules }).call('GET /', {})).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'none',
    })
  })
})

/** In the form that openapi-typescript writes. */
interface Paths {
  '/orders/{id}': {
    parameters: { query?: never; header?: never; path?: never; cookie?: never }
    get: {
      parameters: { query?: { full?: boolean }; path: { id: string } }
      requestBody?: never
      responses: {
        200: { headers: object; content: { 'application/json': Order } }
        404: { content?: never }
      }
    }
    put?: never
    post?: never
  }
  '/orders': {
    post: {
      parameters: { query?: never }
      requestBody: { content: { 'application/json': { items: number } } }
      responses: { 201: { content: { 'application/json': Order } } }
    }
  }
}

test('types follow from an OpenAPI document', () => {
  type Client = ServiceClient<OpenApi<Paths>>
  expectTypeOf<Parameters<Client['call']>[0]>().toEqualTypeOf<'GET /orders/{id}' | 'POST /orders'>()
  const use = async (client: Client) => {
    expectTypeOf(
      await client.call('GET /orders/{id}', { params: { id: '1' }, query: { full: true } }),
    ).toEqualTypeOf<Order>()
    expectTypeOf(await client.call('POST /orders', { body: { items: 2 } })).toEqualTypeOf<Order>()
    // @ts-expect-error the path has a parameter
    await client.call('GET /orders/{id}', {})
    // @ts-expect-error it is a number
    await client.call('POST /orders', { body: { items: 'two' } })
  }
  expect(use).toBeTypeOf('function')
})

test('an unknown balancer option is refused before the first call', async () => {
  await using althing = await open('memory:')
  expect(() => althing.calls.to('shop', { balancer: { maxFailure: 3 } as object })).toThrow(
    'maxFailure is not an option',
  )
})
