import { Agent, createServer, request as httpRequest } from 'node:http'
import express from 'express'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { open } from 'althing'
import { waitFor } from '../../test/levels/wait-for.ts'
import { createMiddleware } from './express/index.ts'
import type { Althing } from '../blocks/althing.ts'
import { currentScope } from '../core/block/call-scope.ts'
import {
  type CommonOptions,
  frameworks,
  listening,
  type Routes,
  type WebServer,
} from './web-servers.test-support.ts'

let althing: Althing
const servers: WebServer[] = []

beforeEach(async () => {
  althing = await open('memory:')
})

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()))
  await althing.close()
})

describe.each(Object.entries(frameworks))('%s', (_, start) => {
  async function started(options: Omit<CommonOptions, 'althing'>, routes: Partial<Routes> = {}) {
    const answer = () => ({ isThere: true })
    const server = await start({ althing, ...options }, { get: answer, post: answer, ...routes })
    servers.push(server)
    return server
  }

  test('answers 429 to a client over its limit, and says when to come back', async () => {
    const { url } = await started({
      limit: { calls: 2, every: '1h', name: 'per hour' },
      trustedProxies: ['127.0.0.1'],
    })
    const ask = (address: string) => fetch(`${url}/route`, { headers: { 'x-forwarded-for': address } })
    const answers = [await ask('10.0.0.1'), await ask('10.0.0.1'), await ask('10.0.0.1')]
    expect(answers.map(({ status }) => status)).toEqual([200, 200, 429])
    expect(answers.map(({ headers }) => headers.get('ratelimit'))).toEqual([
      '"per hour";r=1;t=3600',
      '"per hour";r=0;t=3600',
      expect.stringMatching(/^"per hour";r=0;t=1(800|79\d)$/),
    ])
    const [, , refused] = answers as [Response, Response, Response]
    expect(refused.headers.get('ratelimit-policy')).toBe('"per hour";q=2;w=3600')
    expect(refused.headers.get('ratelimit')).toBe(`"per hour";r=0;t=${refused.headers.get('retry-after')}`)
    expect(await refused.json()).toMatchObject({ error: { code: 'overloaded', retryable: true } })
    expect((await ask('10.0.0.2')).status).toBe(200)
  })

  test('gives the handler the deadline and the retries of its caller, within its own', async () => {
    const scope = () => {
      const { deadlineMs = 0, retriesLeft } = currentScope() ?? {}
      return { leftMs: deadlineMs - althing.world.clock.monotonicMs(), retriesLeft }
    }
    const { url } = await started({ deadline: '1h', retries: 5 }, { get: scope, post: scope })
    const ask = async (leftMs: number, retries: number, method = 'GET') => {
      const answer = await fetch(`${url}/route`, {
        method,
        headers: {
          'althing-deadline-ms': String(leftMs),
          'althing-retries-left': String(retries),
          'content-type': 'application/json',
        },
        ...(method === 'POST' ? { body: JSON.stringify({ text: 'x'.repeat(90_000) }) } : {}),
      })
      return (await answer.json()) as { leftMs: number; retriesLeft: number }
    }
    for (const method of ['GET', 'POST']) {
      const own = await ask(7_200_000, 9, method)
      expect(own.retriesLeft).toBe(5)
      expect(own.leftMs).toBeGreaterThan(0)
      expect(own.leftMs).toBeLessThanOrEqual(3_600_000)
      const given = await ask(1_800_000, 3, method)
      expect(given.retriesLeft).toBe(3)
      expect(given.leftMs).toBeLessThanOrEqual(1_800_000)
    }
  })

  test('answers 504 when the time is up, fires the signal, and goes on serving the connection', async () => {
    const ended = vi.fn()
    const { url } = await started(
      {},
      {
        async get() {
          const { signal, deadlineMs = 0 } = currentScope() ?? {}
          if (deadlineMs === Number.POSITIVE_INFINITY) return 'in time'
          await new Promise((resolve) => signal?.addEventListener('abort', resolve))
          ended(signal?.reason.code)
          throw signal?.reason
        },
      },
    )
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const late = await get(url, agent, { 'althing-deadline-ms': '20' })
    expect([late.status, JSON.parse(late.body)]).toMatchObject([504, { error: { code: 'timeout' } }])
    await waitFor(() => expect(ended).toHaveBeenCalledWith('timeout'))
    const next = await get(url, agent, {})
    expect([next.status, next.port]).toEqual([200, late.port])
    expect((await get(url, agent, { 'althing-deadline-ms': '0' })).status).toBe(504)
    expect(ended).toHaveBeenCalledTimes(1)
    agent.destroy()
  })

  test('fires the signal when the client leaves', async () => {
    const reasons: unknown[] = []
    const began = vi.fn()
    const { url } = await started(
      {},
      {
        async get() {
          const signal = currentScope()?.signal
          began()
          await new Promise((resolve) => signal?.addEventListener('abort', resolve))
          reasons.push(signal?.reason.code)
        },
      },
    )
    const leaving = new AbortController()
    const asked = fetch(`${url}/route`, { signal: leaving.signal }).catch(() => 'left')
    await waitFor(() => expect(began).toHaveBeenCalled())
    leaving.abort()
    expect(await asked).toBe('left')
    await waitFor(() => expect(reasons).toEqual(['aborted']))
  })

  test('tells whether it lives and is ready, and why not only to those who may know', async () => {
    let mayKnow = false
    const { url, middleware } = await started({ health: { details: () => mayKnow }, limit: { calls: 1 } })
    const ask = async (path: string) => {
      const answer = await fetch(url + path)
      return [answer.status, await answer.text()]
    }
    for (const path of ['/livez', '/readyz', '/livez?verbose']) expect(await ask(path)).toEqual([200, 'ok\n'])
    althing.resilience.policy('payments')
    mayKnow = true
    const [status, text] = await ask('/readyz')
    const healthy = { isReady: true, problems: {}, breakers: { payments: 'closed' }, store: 'up' }
    expect([status, JSON.parse(String(text))]).toEqual([200, healthy])
    if (middleware === undefined) return
    await middleware.drain()
    expect(JSON.parse(String((await ask('/readyz'))[1]))).toMatchObject({
      isReady: false,
      problems: { drain: 'this instance is about to stop' },
    })
    mayKnow = false
    expect(await ask('/readyz')).toEqual([503, 'not ready\n'])
    expect(await ask('/livez')).toEqual([200, 'ok\n'])
  })
})

test('some routes can have stricter bounds than all', async () => {
  const app = express()
  app.use(createMiddleware({ althing, limit: { calls: 9, every: '1h' }, deadline: '1h', retries: 9 }))
  app.use(
    '/strict',
    createMiddleware({
      althing,
      limit: { calls: 1, every: '1h', name: 'strict' },
      deadline: '2h',
      retries: 1,
    }),
  )
  app.use((_, response) => {
    const { deadlineMs = 0, retriesLeft } = currentScope() ?? {}
    response.json({ isWithin: deadlineMs - althing.world.clock.monotonicMs() <= 3_600_000, retriesLeft })
  })
  const server = await listening(createServer(app))
  servers.push(server)
  const answer = await fetch(`${server.url}/strict/route`)
  expect(answer.headers.get('ratelimit')).toBe('"default";r=8;t=3600, "strict";r=0;t=3600')
  expect(await answer.json()).toEqual({ isWithin: true, retriesLeft: 1 })
  expect((await fetch(`${server.url}/strict/route`)).status).toBe(429)
  expect((await fetch(`${server.url}/other`)).status).toBe(200)
})

test('options that are not allowed are refused', () => {
  const wrong = [
    { althing: undefined as never },
    { limit: { calls: 0 } },
    { limit: { calls: 1, name: '"' } },
    { limit: { calls: 1, by: 'user' as never } },
    { deadline: 'soon' as never },
    { retries: -1 },
    { trustedProxies: ['10.0.0.0/33'] },
  ]
  for (const options of wrong)
    expect(() => createMiddleware({ althing, ...options })).toThrow(
      expect.objectContaining({ code: 'invalid-argument' }),
    )
})

test('a shared limit counts the requests to all instances together', async () => {
  const limit = { calls: 5, every: '1h', shared: true } as const
  const routes: Routes = { get: () => 'in', post: () => 'in' }
  for (const start of [frameworks['Express'], frameworks['Fastify']])
    if (start !== undefined) servers.push(await start({ althing, limit }, routes))
  const statuses: number[] = []
  for (let request = 0; request < 5; request++)
    for (const { url } of servers) statuses.push((await fetch(`${url}/route`)).status)
  const served = statuses.filter((status) => status === 200).length
  expect(served).toBeGreaterThan(0)
  // A fifth more than the limit is what sharing may let through.
  expect(served).toBeLessThanOrEqual(6)
})

test('an instance that cannot reach its store stays ready, unless the probe includes the store', async () => {
  const own = await open('memory:')
  const app = express().use(createMiddleware({ althing: own, health: { details: () => true } }))
  const server = await listening(createServer(app))
  servers.push(server)
  const ask = async (path: string) => {
    const answer = await fetch(server.url + path)
    return { status: answer.status, body: await answer.json() }
  }
  expect((await ask('/readyz?include=store')).status).toBe(200)
  await own.raw.close()
  await waitFor(async () => expect((await ask('/readyz?include=store')).status).toBe(503))
  expect((await ask('/readyz?include=store')).body).toMatchObject({
    problems: { store: expect.stringContaining('closed') },
  })
  expect((await ask('/readyz')).status).toBe(200)
  await own.close()
})

/** Over the agent's connection, whose local port is in the result. */
async function get(
  url: string,
  agent: Agent,
  headers: Readonly<Record<string, string>>,
): Promise<{
  readonly status: number | undefined
  readonly body: string
  readonly port: number | undefined
}> {
  return await new Promise((resolve, reject) => {
    const request = httpRequest(`${url}/route`, { agent, headers }, (response) => {
      const port = request.socket?.localPort
      let body = ''
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => (body += chunk))
      response.on('end', () => resolve({ status: response.statusCode, body, port }))
    })
    request.on('error', reject)
    request.end()
  })
}
