import { get } from 'node:http'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { open, trace } from 'althing'
import type { TraceContext } from '../core/contracts/trace-context.ts'
import { currentTrace } from '../core/contracts/tracing.ts'
import type { Althing } from '../blocks/althing.ts'
import type { Span } from '../blocks/telemetry/tracing/span.ts'
import { Tracer } from '../blocks/telemetry/tracing/tracer.ts'
import { frameworks, type Routes, type WebServer } from './web-servers.test-support.ts'

let althing: Althing
let tracer: Tracer
let kept: Span[]
const servers: WebServer[] = []

beforeEach(async () => {
  althing = await open('memory:')
  kept = []
  const keep = (spans: readonly Span[]) => void kept.push(...spans)
  const { world } = althing
  tracer = new Tracer({ world, service: 'shop', instance: 'shop 1', share: 1, keep, chosen() {} })
  tracer.start()
})

afterEach(async () => {
  tracer.stop()
  await Promise.all(servers.splice(0).map((server) => server.close()))
  await althing.close()
})

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736'
const headers = {
  traceparent: `00-${traceId}-00f067aa0ba902b7-00`,
  tracestate: 'congo=t61rcWkgMzE,rojo=1',
  baggage: 'user=ada%20l',
}

describe.each(Object.entries(frameworks))('%s', (framework, start) => {
  async function started(routes: Partial<Routes>): Promise<string> {
    const answer = () => ({ isThere: true })
    const server = await start({ althing }, { get: answer, post: answer, ...routes })
    servers.push(server)
    return server.url
  }

  test('a secret in a path is in no span, neither of the client nor of the server', async () => {
    const url = `${await started({})}/hooks/qPzLmWxKbTrVnYcHdJfGsAeU`
    await trace('notify', async () => (await fetch(url)).text())
    await trace('notify', () => new Promise((ended) => get(url, (reply) => reply.resume().on('end', ended))))
    const paths = () => kept.flatMap(({ attributes }) => attributes['url.path'] ?? [])
    await vi.waitFor(() => expect(paths()).toEqual(Array(4).fill('/hooks/***')), { timeout: 20_000 })
    expect(JSON.stringify(kept)).not.toContain('qPzLm')
  })

  test('a request is a span, above the calls that its handler makes; who is asked hears of the trace', async () => {
    let heard: TraceContext | undefined
    const stock = await started({ get: () => ({ isTraced: (heard = currentTrace()) !== undefined }) })
    const shop = await started({
      get: async () => {
        await althing.store.get('price')
        return await (await fetch(`${stock}/route?secret=1`)).json()
      },
    })
    await (await fetch(`${shop}/route`, { headers })).json()
    await vi.waitFor(() => expect(kept).toHaveLength(4), { timeout: 20_000 })
    const named = (name: string, kind: string) =>
      kept.filter((span) => span.name === name && span.kind === kind)
    // NestJS finds its routes after the middleware, and tells nobody.
    const [request, other] = [...named('GET /route', 'server'), ...named('GET', 'server')].sort(
      (a, b) => a.startMs - b.startMs,
    )
    const [price] = named('althing.store.get', 'internal')
    const [call] = named('GET', 'client')
    expect(new Set(kept.map((span) => span.traceId))).toEqual(new Set([traceId]))
    expect(request?.parentId).toBe('00f067aa0ba902b7')
    expect(price?.parentId).toBe(request?.spanId)
    expect(call?.parentId).toBe(request?.spanId)
    expect(other?.parentId).toBe(call?.spanId)
    expect(call?.attributes).toMatchObject({
      'http.request.method': 'GET',
      'url.path': '/route',
      'server.address': new URL(stock).host,
      'http.response.status_code': 200,
    })
    expect(framework === 'NestJS' || request?.attributes['http.route'] === '/route').toBe(true)
    expect(heard).toMatchObject({ traceId, state: 'congo=t61rcWkgMzE,rojo=1', baggage: 'user=ada%20l' })
  })

  test('a request whose handler throws has failed', async () => {
    const url = await started({
      get: () => {
        throw new Error('no stock')
      },
    })
    await fetch(`${url}/route`)
    await vi.waitFor(() => expect(kept).toHaveLength(1), { timeout: 20_000 })
    expect(kept[0]?.error).toBe('status 500')
  })
})
