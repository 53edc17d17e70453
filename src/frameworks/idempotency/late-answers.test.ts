import { createServer } from 'node:http'
import { Readable } from 'node:stream'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { createIdempotency, createMiddleware } from '../express/index.ts'
import { createIdempotency as honoIdempotency, createMiddleware as forHono } from '../hono/index.ts'
import { type Althing, open } from '../../blocks/althing.ts'
import { TransactionService } from '../../blocks/transactions/transaction-service.ts'
import { errorReply, textReply, type WebReply } from '../visit.ts'
import { listening } from '../web-servers.test-support.ts'
import { IdempotentRequests } from './idempotent-requests.ts'

const post = { method: 'POST', headers: { 'idempotency-key': 'k' } } as const
const caller = () => 'ada'
let althing: Althing

beforeEach(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  return () => althing.close()
})

type Start = (charge: () => Promise<void>, log: (status: number) => void) => Promise<() => Promise<Response>>

const apps: Readonly<Record<string, Start>> = {
  async Express(charge, log) {
    const app = express().use((_, response, next) => {
      response.on('finish', () => log(response.statusCode))
      next()
    })
    for (const _ of [1, 2]) app.use(createIdempotency({ althing, caller }))
    for (const _ of [1, 2]) app.use(createMiddleware({ althing, deadline: 50 }))
    app.use((_, response) =>
      charge().then(() => Readable.from(['pa', 'id']).pipe(response.status(201).location('/7'))),
    )
    const server = await listening(createServer(app))
    onTestFinished(async () => void (await server.close()))
    return () => fetch(server.url, post)
  },
  async Hono(charge, log) {
    const app = new Hono().use((context, next) => next().then(() => log(context.res.status)))
    for (const _ of [1, 2]) app.use(honoIdempotency({ althing, caller }))
    for (const _ of [1, 2]) app.use(forHono({ althing, deadline: 50 }))
    app.post('/', async (context) => {
      await charge()
      context.header('location', '/7')
      return context.text('paid', 201)
    })
    return async () => await app.request('/', post)
  },
}

test.each(Object.entries(apps))(
  '%s keeps a late answer with the deadline behind the key, and both twice',
  async (_, start) => {
    const gate = Promise.withResolvers<void>()
    const logged: number[] = []
    const pay = await start(
      () => gate.promise,
      (status) => void logged.push(status),
    )
    expect([(await pay()).status, (await pay()).status, logged[0]]).toEqual([504, 409, 504])
    gate.resolve()
    const reply = await vi.waitUntil(() => pay().then((each) => each.status !== 409 && each), 30_000)
    const { status, headers } = reply
    expect([status, headers.get('location'), headers.get('idempotent-replayed'), await reply.text()]).toEqual(
      [201, '/7', 'true', 'paid'],
    )
  },
)

test("Fastify's own handlerTimeout does not free the key", async () => {
  let runs = 0
  const app = fastify({ forceCloseConnections: true })
  onTestFinished(() => app.close())
  app.addHook('preHandler', createIdempotency({ althing, caller }))
  app.post('/', { handlerTimeout: 100 }, () => new Promise(() => void runs++))
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  await expect.poll(async () => [(await fetch(url, post)).status, runs]).toEqual([409, 1])
})

/** Each call resolves with the status of a replay or refusal, or with `undefined` if the handler ran. */
function requestsOf(app: App, handle: () => Promise<WebReply>, timeout?: string) {
  const parts = { world: app.world, transactions: new TransactionService(app) }
  const requests = new IdempotentRequests({ althing: parts, caller, timeout })
  const exchange = { ...post, target: '/', body: async () => ({ value: 1 }), isAnswered: () => false, handle }
  return async () => (await requests.answer({ ...exchange, native: {} }))?.status
}

test.each([undefined, '5m'])(
  'the answer of a handler that takes six minutes is kept (timeout: %s)',
  (timeout) =>
    simulate(async (app) => {
      const pay = requestsOf(
        app,
        () => sleep(app.world, 360_000).then(() => textReply(201, 'paid', 'text/plain')),
        timeout,
      )
      await pay()
      if (timeout === undefined) expect(await pay()).toBe(409)
      await sleep(app.world, 61_000)
      expect(await pay()).toBe(201)
    }),
)

test('a timeout that is set frees the key', () =>
  simulate(async (app) => {
    const pay = requestsOf(app, () => new Promise(() => {}), '1s')
    expect([await pay(), await pay()]).toEqual([undefined, undefined])
  }))

test('a handler that ended without its lock does not run again', () =>
  simulate(async (app) => {
    const pay = requestsOf(app, async () =>
      errorReply(503, new AlthingError('lost', 'lost', { outcome: 'unknown' }), {}),
    )
    expect([await pay(), await pay()]).toEqual([undefined, 503])
  }))
