import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import express, { type Response as ExpressResponse } from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Althing, open } from '../../blocks/althing.ts'
import { createIdempotency } from '../express/index.ts'
import { createIdempotency as honoIdempotency } from '../hono/index.ts'
import { listening } from '../web-servers.test-support.ts'

const post = { method: 'POST', headers: { 'idempotency-key': 'k' } } as const
const caller = () => 'ada'
let althing: Althing

beforeEach(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  return () => althing.close()
})

async function* words(between: () => unknown): AsyncGenerator<Buffer> {
  yield Buffer.from('pa')
  await between()
  yield Buffer.from('id')
}

type Words = ReturnType<typeof words>
type Serve = (work: (response: ServerResponse) => Promise<Words>) => Promise<string>

const web = (all: Words) => Readable.toWeb(Readable.from(all)) as ReadableStream

const onExpress =
  (send: (all: Words, response: ExpressResponse) => unknown, timeout?: string): Serve =>
  async (work) => {
    const app = express().use(createIdempotency({ althing, caller, timeout }))
    app.use((_, response) => work(response).then((all) => send(all, response)))
    const server = await listening(createServer(app))
    onTestFinished(async () => void (await server.close()))
    return server.url
  }

const onFastify =
  (payload: (all: Words) => unknown): Serve =>
  (work) => {
    const app = fastify({ forceCloseConnections: true })
    onTestFinished(() => app.close())
    app.addHook('preHandler', createIdempotency({ althing, caller }))
    app.post('/', (_, reply) => work(reply.raw).then(payload))
    return app.listen({ host: '127.0.0.1', port: 0 })
  }

/** Sends a request whose client leaves at this moment, and returns what a repeat gets in the end. */
async function repeated(serve: Serve, leaves: string): Promise<string | number> {
  const client = new AbortController()
  let runs = 0
  const url = await serve(async (response) => {
    runs++
    const leave = () => {
      const closed = once(response, 'close')
      client.abort()
      return closed
    }
    if (leaves === 'before') await leave()
    return words(() => leaves === 'midway' && leave())
  })
  await fetch(url, { ...post, signal: client.signal })
    .then((reply) => reply.text())
    .catch(() => {})
  const reply = await vi.waitUntil(() => fetch(url, post).then((each) => each.status !== 409 && each), 15_000)
  expect(runs).toBe(1)
  return reply.ok ? await reply.text() : reply.status
}

describe.each(
  Object.entries({
    'Express, pipe': onExpress((all, response) => Readable.from(all).pipe(response)),
    'Express, pipeline': onExpress((all, response) => pipeline(Readable.from(all), response).catch(() => {})),
    'Express, pipeline whose error is not caught': onExpress((all, response) =>
      pipeline(Readable.from(all), response),
    ),
    'Fastify, Node.js stream': onFastify((all) => Readable.from(all)),
    'Fastify, web stream': onFastify(web),
    'Fastify, Response': onFastify((all) => new Response(web(all))),
  }),
)('a streamed answer (%s)', (_, serve) => {
  test('is replayed', async () => expect(await repeated(serve, 'never')).toBe('paid'))

  test.each(['before', 'midway'])('is whole or gone if its client leaves %s', async (leaves) =>
    expect(['paid', 410]).toContain(await repeated(serve, leaves)),
  )
})

test.each(['before', 'midway'])('a generator runs to its end if its client leaves %s', async (leaves) => {
  const serve = onExpress((all, response) => pipeline(all, response).catch(() => {}))
  expect(await repeated(serve, leaves)).toBe('paid')
})

test('a handler that sees that its client has left can still finish', async () => {
  const serve = onExpress((_, response) => response.closed && setTimeout(() => response.end('paid'), 20))
  expect(await repeated(serve, 'before')).toBe('paid')
})

test('a refused pipeline is noticed in a program that turns stack traces off', async () => {
  const limit = Error.stackTraceLimit
  onTestFinished(() => void (Error.stackTraceLimit = limit))
  Error.stackTraceLimit = 0
  const serve = onExpress((all, response) => pipeline(Readable.from(all), response).catch(() => {}))
  expect(['paid', 410]).toContain(await repeated(serve, 'before'))
})

test('a file for a client that has left does not free the key', async () => {
  const file = fileURLToPath(import.meta.url)
  const serve = onExpress((_, response) => response.download(file, () => response.status(500).end()))
  expect(await repeated(serve, 'before')).toBe(410)
})

test('a timeout does not free the key of an answer that was begun and abandoned', async () => {
  expect(
    await repeated(
      onExpress((_, response) => response.write('pa'), '2s'),
      'before',
    ),
  ).toBe(410)
})

test.each([200, 410])('Hono passes a stream on at once, and a repeat gets %i', async (status) => {
  const gate = Promise.withResolvers<void>()
  const app = new Hono().use(honoIdempotency({ althing, caller }))
  app.post('/', () => new Response(web(words(() => gate.promise))))
  const first = await app.request('/', post)
  expect((await app.request('/', post)).status).toBe(409)
  if (status === 200) gate.resolve()
  else gate.reject(new Error('the model failed'))
  expect(await first.text().catch(() => 'broken')).toBe(status === 200 ? 'paid' : 'broken')
  await expect.poll(async () => (await app.request('/', post)).status).toBe(status)
})
