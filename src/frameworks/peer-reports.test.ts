import 'reflect-metadata'
import { createServer } from 'node:http'
import { NestFactory } from '@nestjs/core'
import express from 'express'
import session from 'express-session'
import { expect, onTestFinished, test } from 'vitest'
import { createMiddleware, createSessionStore } from '../express/index.ts'
import { AlthingModule } from '../nest/index.ts'
import { Althing, open } from '../node/althing.ts'
import { listening } from './web-servers.test-support.ts'

async function opened(): Promise<Althing> {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  return althing
}

async function urlOf(app: express.Express): Promise<string> {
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
