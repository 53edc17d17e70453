import 'reflect-metadata'
import { createServer, type RequestListener } from 'node:http'
import { Readable } from 'node:stream'
import { getRequestListener } from '@hono/node-server'
import { NestFactory } from '@nestjs/core'
import express from 'express'
import session from 'express-session'
import { fastify } from 'fastify'
import { type Context, Hono } from 'hono'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createIdempotency, createMiddleware, createSessionStore } from './express/index.ts'
import { createMiddleware as forFastify } from './fastify/index.ts'
import { createMiddleware as forHono, createIdempotency as honoIdempotency } from './hono/index.ts'
import { AlthingModule } from './nest/index.ts'
import { Althing, open } from '../blocks/althing.ts'
import { type CommonOptions, listening } from './web-servers.test-support.ts'

async function opened(): Promise<Althing> {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  return althing
}

async function urlOf(app: RequestListener): Promise<string> {
  const server = await listening(createServer(app))
  onTestFinished(async () => void (await server.close()))
  return server.url
}

// express-rate-limit#265
test('clients that an async function tells apart have a limit each', async () => {
  const limit = { calls: 1, every: '1h', by: async ({ url }: express.Request) => url }
  const app = express().use(createMiddleware({ althing: await opened(), limit }))
  const url = await urlOf(app.use((_, response) => response.end()))
  const statuses = []
  for (const user of ['ada', 'bob', 'ada']) statuses.push((await fetch(`${url}/${user}`)).status)
  expect(statuses).toEqual([200, 200, 429])
})

// express-session#275, memorystore#1
test('a request that changes only the maxAge of its session is remembered, with the rest of the cookie', async () => {
  const store = createSessionStore(session, { althing: await opened() })
  const cookie = { maxAge: 3_600_000, sameSite: 'strict' } as const
  const app = express().use(
    session({ store, cookie, secret: 'secret', resave: false, saveUninitialized: true }),
  )
  app.use((request, response) => {
    if (request.url === '/remember') request.session.cookie.maxAge = 7 * 86_400_000
    const { originalMaxAge, sameSite } = request.session.cookie
    response.json({ days: Math.round(Number(originalMaxAge) / 86_400_000), sameSite })
  })
  const url = await urlOf(app)
  const first = await fetch(url)
  await first.json()
  const headers = { cookie: String(first.headers.get('set-cookie')).replace(/;.*/, '') }
  await (await fetch(`${url}/remember`, { headers })).json()
  expect(await (await fetch(url, { headers })).json()).toEqual({ days: 7, sameSite: 'strict' })
})

// express-rate-limit#234, caddy-ext#4
test('a client gets no new limit from another port, or another address of its IPv6 network', async () => {
  const options = { limit: { calls: 1, every: '1h' }, trustedProxies: ['127.0.0.1'] } as const
  const app = express().use(createMiddleware({ althing: await opened(), ...options }))
  const url = await urlOf(app.use((_, response) => response.end()))
  const statuses = []
  for (const client of [
    '192.0.2.1:1',
    '192.0.2.1:2',
    '2001:db8::1',
    '[2001:db8::2:0:0:1]:1',
    '2001:db8:0:1::1',
  ])
    statuses.push((await fetch(url, { headers: { 'x-forwarded-for': client } })).status)
  expect(statuses).toEqual([200, 429, 200, 429, 200])
})

const oncePerHour = { calls: 1, every: '1h' } as const
const behindProxy: Record<string, (althing: Althing, isTrusted: boolean) => Promise<string>> = {
  Express: (althing, isTrusted) =>
    urlOf(
      express()
        .set('trust proxy', isTrusted ? 'loopback' : false)
        .use(createMiddleware({ althing, limit: oncePerHour }), (_, response) => response.end()),
    ),
  async Fastify(althing, isTrusted) {
    const app = fastify({ trustProxy: isTrusted && '127.0.0.1', forceCloseConnections: true })
    onTestFinished(() => app.close())
    app.register(forFastify({ althing, limit: oncePerHour })).get('/', async () => 'in')
    return await app.listen({ host: '127.0.0.1', port: 0 })
  },
  'Hono in Express'(althing, isTrusted) {
    const app = new Hono()
      .use(forHono({ althing, limit: oncePerHour }))
      .get('/', (context) => context.text('in'))
    const listener = getRequestListener(app.fetch, { overrideGlobalObjects: false })
    return urlOf(
      express()
        .set('trust proxy', isTrusted ? 'loopback' : false)
        .use(listener),
    )
  },
}

test.each(Object.entries(behindProxy))('%s decides whether a limit believes a proxy', async (_, start) => {
  const althing = await opened()
  using log = vi.spyOn(althing.world.logger, 'log').mockReturnValue()
  for (const isTrusted of [true, false]) {
    const url = await start(althing, isTrusted)
    const statuses = []
    for (const client of ['192.0.2.1', '192.0.2.2', '192.0.2.3, 192.0.2.1:80'])
      statuses.push((await fetch(url, { headers: { 'x-forwarded-for': client } })).status)
    expect(statuses).toEqual([200, isTrusted ? 200 : 429, 429])
    expect(log.mock.calls.filter(([, text]) => text.includes('share one'))).toHaveLength(isTrusted ? 0 : 1)
  }
})

// fastify-rate-limit#131
test('a route of Fastify that also answers HEAD counts each request once', async () => {
  const app = fastify({ exposeHeadRoutes: true })
  app.register(forFastify({ althing: await opened(), limit: { calls: 2, every: '1h' } }))
  app.get('/', async () => 'hello')
  const statuses = []
  for (const method of ['HEAD', 'GET', 'GET'] as const)
    statuses.push((await app.inject({ method, url: '/' })).statusCode)
  expect(statuses).toEqual([200, 200, 429])
})

const cors = { 'access-control-allow-origin': '*' }

/** Each has middleware for CORS first, and a handler that sets `fields` and never answers. */
const stuck: Readonly<
  Record<string, (options: CommonOptions, fields: Record<string, string>) => Promise<string>>
> = {
  async Express(options, fields) {
    const app = express().use((_, response, next) => response.set(cors) && next())
    return await urlOf(app.use(createMiddleware(options)).use((_, response) => void response.set(fields)))
  },
  async Fastify(options, fields) {
    const app = fastify({ forceCloseConnections: true })
    onTestFinished(() => app.close())
    app.addHook('onRequest', async (_, reply) => void reply.headers(cors))
    app.register(forFastify(options))
    app.get('/', (_, reply) => void reply.headers(fields))
    return await app.listen({ host: '127.0.0.1', port: 0 })
  },
  async Hono(options, fields) {
    const setting = (headers: object) => (context: Context) =>
      Object.entries(headers).forEach(([name, value]) => context.header(name, value))
    const app = new Hono().use((context, next) => {
      setting(cors)(context)
      return next()
    })
    app.use(forHono(options)).get('/', (context) => new Promise<never>(() => setting(fields)(context)))
    return await urlOf(getRequestListener(app.fetch))
  },
}

// fastify-rate-limit#24, builder-web#15
test.each(Object.entries(stuck))(
  'in %s, a refusal keeps the fields for CORS, but not those of an answer that never came',
  async (_, serve) => {
    const url = await serve(
      { althing: await opened(), deadline: 20, limit: { calls: 1, every: '1h' } },
      {
        'content-encoding': 'gzip',
        'content-disposition': 'attachment',
        'content-length': '1',
        'cache-control': 'max-age=600',
      },
    )
    for (const [status, code] of [
      [504, 'timeout'],
      [429, 'overloaded'],
    ] as const) {
      const answer = await fetch(url)
      expect([answer.status, await answer.json()]).toMatchObject([status, { error: { code } }])
      expect(Object.fromEntries(answer.headers)).toMatchObject({ ...cors, 'cache-control': 'no-store' })
      expect(answer.headers.has('content-disposition')).toBe(false)
    }
  },
)

test('in Hono, a refused Idempotency-Key keeps the fields of earlier middleware', async () => {
  const app = new Hono().use((context, next) => {
    context.header('x-request-id', '7')
    return next()
  })
  app.use(honoIdempotency({ althing: await opened(), caller: () => 'ada', required: true }))
  const { status, headers } = await app.request('/', { method: 'POST' })
  expect([status, headers.get('x-request-id')]).toEqual([400, '7'])
})

// fiber#4693, actor-ts#1308
test('a replay has the streamed body and the whole fields of the first answer', async () => {
  const app = express().use(createIdempotency({ althing: await opened(), caller: async () => 'ada' }))
  const url = await urlOf(
    app.use((_, response) => Readable.from(['a', 'b']).pipe(response.attachment('a,b.txt'))),
  )
  for (const replayed of [null, 'true']) {
    const answer = await fetch(url, { method: 'POST', headers: { 'idempotency-key': '7' } })
    expect(await answer.text()).toBe('ab')
    expect(answer.headers.get('content-disposition')).toBe('attachment; filename="a,b.txt"')
    expect(answer.headers.get('idempotent-replayed')).toBe(replayed)
  }
})

test('two shared limits without names do not draw on one bucket', async () => {
  const [althing, app] = [await opened(), new Hono()]
  for (const calls of [100, 3]) app.use(forHono({ althing, limit: { calls, every: '1h', shared: true } }))
  app.get('/', (context) => context.text('ok'))
  for (const status of [200, 200, 200, 429]) expect((await app.request('/')).status).toBe(status)
})

test('users that are given as objects do not share one limit unnoticed', async () => {
  const limit = { calls: 1, by: () => ({ id: 7 }) as never }
  const app = new Hono().use(forHono({ althing: await opened(), limit }))
  app.onError(({ message }, context) => context.text(message, 500))
  expect(await (await app.request('/')).text()).toContain('limit.by')
})

test('a NestJS program without an HTTP server can inject Althing', async () => {
  const althing = await opened()
  const app = await NestFactory.createApplicationContext(AlthingModule.forRoot({ althing }), {
    logger: false,
    abortOnError: false,
  })
  expect(app.get(Althing)).toBe(althing)
  await app.close()
})

test('refuses options that other packages have', async () => {
  const althing = await opened()
  expect(() => createMiddleware({ althing, max: 5 } as never)).toThrow('max')
  expect(() => createMiddleware({ althing, limit: { calls: 5, skip: true } } as never)).toThrow('skip')
  expect(() => createMiddleware({ althing, health: { path: '/up' } } as never)).toThrow('path')
  expect(() => createSessionStore(session, { althing, ttl: 5 } as never)).toThrow('ttl')
})

test.each([
  [[], 1],
  [['127.0.0.1'], 0],
])('with the trusted proxies %j, forwarded clients cause %i warnings', async (trustedProxies, count) => {
  const althing = await opened()
  using log = vi.spyOn(althing.world.logger, 'log').mockReturnValue()
  const app = express().use(createMiddleware({ althing, limit: { calls: 9 }, trustedProxies }))
  const url = await urlOf(app.use((_, response) => response.end()))
  for (const client of ['192.0.2.1', '192.0.2.2'])
    await fetch(url, { headers: { 'x-forwarded-for': client } })
  expect(log.mock.calls.filter(([, text]) => text.includes('share one rate limit'))).toHaveLength(count)
})

test.each([
  [undefined, 1],
  ['ada', 0],
])('if limit.by gives %s, refused requests cause %i warnings', async (user, count) => {
  const althing = await opened()
  using log = vi.spyOn(althing.world.logger, 'log').mockReturnValue()
  const app = express().use(createMiddleware({ althing, limit: { calls: 1, every: '1h', by: () => user } }))
  const url = await urlOf(app.use((_, response) => response.end()))
  for (const status of [200, 429, 429]) expect((await fetch(url)).status).toBe(status)
  expect(log.mock.calls.filter(([, text]) => text.includes('limit.by'))).toHaveLength(count)
})

test("idempotency on an Express route leaves the handler's request types alone", async () => {
  const althing = await opened()
  const app = express().use(express.json())
  app.post('/:id', createIdempotency({ althing, caller: () => 'ada' }), ({ params, body }, response) => {
    response.json([params.id, body.seat])
  })
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"seat":"A1"}' }
  expect(await (await fetch(`${await urlOf(app)}/7`, request)).json()).toEqual(['7', 'A1'])
})

test.each(['Express', 'Hono'])('%s replays an idempotent answer without its cookie', async (framework) => {
  const options = { althing: await opened(), caller: () => 'ada' }
  const headers = { 'set-cookie': 'session=1' }
  const hono = new Hono().post('/', honoIdempotency(options), () => new Response('paid', { headers }))
  const url = await urlOf(
    framework === 'Hono'
      ? getRequestListener(hono.fetch, { overrideGlobalObjects: false })
      : express().post('/', createIdempotency(options), (_, response) => response.set(headers).send('paid')),
  )
  for (const cookie of ['session=1', null]) {
    const reply = await fetch(url, { method: 'POST', headers: { 'idempotency-key': 'k' } })
    expect([await reply.text(), reply.headers.get('set-cookie')]).toEqual(['paid', cookie])
  }
})
