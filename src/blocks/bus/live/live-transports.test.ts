import 'reflect-metadata'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createAdaptorServer } from '@hono/node-server'
import { Controller, Get, Module, Req, Res } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { createMiddleware as forExpress } from '../../../frameworks/express/index.ts'
import { createMiddleware as forFastify } from '../../../frameworks/fastify/index.ts'
import { createMiddleware as forHono } from '../../../frameworks/hono/index.ts'
import { listening } from '../../../frameworks/web-servers.test-support.ts'
import { type Althing, open } from '../../althing.ts'
import type { LiveStream } from './live-stream.ts'
import type { LiveEvent } from './live-types.ts'

type CreateServer = (live: LiveStream, althing: Althing) => Server | Promise<Server>

const servers: Record<string, CreateServer> = {
  'node:http': (live) => createServer((request, response) => void live.sse(request, response)),
  Express(live, althing) {
    const app = express().use(forExpress({ althing }))
    return createServer(app.get('/', (request, response) => live.sse(request, response)))
  },
  async Fastify(live, althing) {
    const app = fastify()
    app.register(forFastify({ althing }))
    await app.get('/', async (request) => live.response(request)).ready()
    return app.server
  },
  Hono(live, althing) {
    const app = new Hono().use(forHono({ althing })).get('/', (context) => live.response(context.req.raw))
    return createAdaptorServer(app) as Server
  },
  async NestJS(live) {
    class Answers {
      follow(request: IncomingMessage, response: ServerResponse) {
        return live.sse(request, response)
      }
    }
    class App {}
    const { prototype } = Answers
    Req()(prototype, 'follow', 0)
    Res()(prototype, 'follow', 1)
    Get()(prototype, 'follow', Object.getOwnPropertyDescriptor(prototype, 'follow') as PropertyDescriptor)
    Controller()(Answers)
    Module({ controllers: [Answers] })(App)
    return (await (await NestFactory.create(App, { logger: false })).init()).getHttpServer()
  },
}

/** Enough to fill the socket's buffer. */
const rest = Array.from({ length: 8 }, (_, index) => `${index}\r\n\ndata: 字`.padEnd(100_000))
const restEvents = [...rest.map((data) => ({ type: 'chunk', data })), { type: 'end' }]

async function start(create: CreateServer) {
  const althing = await open('memory:')
  const watch = vi.spyOn(althing.raw, 'watch')
  const live = althing.bus.live('a')
  const server = await create(live, althing)
  new WebSocketServer({ server }).on('connection', (socket, request) => void live.webSocket(request, socket))
  const web = await listening(server)
  const more = Promise.withResolvers<void>()
  const produced = live.produce({}, async ({ write }) => {
    write('first')
    await more.promise
    for (const chunk of rest) write(chunk)
  })
  onTestFinished(async () => {
    await produced
    await Promise.all([althing.close(), web.close()])
  })
  const isWatching = () =>
    watch.mock.calls.some(([{ key, signal }]) => key.includes('/live/') && signal?.aborted === false)
  return { url: web.url, writeRest: more.resolve, isWatching }
}

function eventsIn(text: string): LiveEvent[] {
  return [...text.matchAll(/^id: (.*)\ndata: (.*)\n\n/gm)].map(([, id, data = '']) => ({
    ...JSON.parse(data),
    id,
  }))
}

describe.each(Object.entries(servers))('a live stream on %s', (_, create) => {
  test('is sent as server-sent events, and resumes from Last-Event-ID', async () => {
    const { url, writeRest, isWatching } = await start(create)
    const first = await fetch(url)
    expect(first.headers.get('content-type')).toContain('text/event-stream')
    let text = ''
    for await (const bytes of first.body ?? []) {
      text += Buffer.from(bytes).toString()
      expect(isWatching()).toBe(true)
      if (eventsIn(text).length > 0) break
    }
    await expect.poll(isWatching).toBe(false)
    const after = (id = '') => fetch(url, { headers: { 'last-event-id': id } })
    const resumed = await after(eventsIn(text)[0]?.id)
    writeRest()
    expect(eventsIn(await resumed.text())).toMatchObject(restEvents)
    expect((await after('end')).status).toBe(204)
    expect((await fetch(`${url}?after=7`)).status).toBe(400)
  })

  test('is sent over a WebSocket, and resumes from ?after', async () => {
    const { url, writeRest, isWatching } = await start(create)
    const first = new WebSocket(url)
    const { id } = JSON.parse(String((await once(first, 'message'))[0])) as LiveEvent
    first.terminate()
    await expect.poll(isWatching).toBe(false)
    const events: unknown[] = []
    const resumed = new WebSocket(`${url}?after=${id}`)
    resumed.on('message', (data: Buffer) => events.push(JSON.parse(data.toString())))
    writeRest()
    expect((await once(resumed, 'close'))[0]).toBe(1000)
    expect(events).toMatchObject(restEvents)
    expect((await once(new WebSocket(`${url}?after=7`), 'close'))[0]).toBe(1008)
  })
})

test('a browser gets the items of a Map or Set, and the digits of a bigint', async () => {
  await using althing = await open('memory:')
  const live = althing.bus.live<object>('totals')
  await live.produce({}, (output) =>
    output.write({ by: new Map([['ada', 2]]), tags: new Set(['new']), rows: 5n }),
  )
  const events = (await live.response({ headers: {} }).text()).matchAll(/^data: (.*)$/gm)
  expect([...events].map(([, json = '']) => JSON.parse(json).data)).toContainEqual({
    by: [['ada', 2]],
    tags: ['new'],
    rows: 5,
  })
})
