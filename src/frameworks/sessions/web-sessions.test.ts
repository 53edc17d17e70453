import { createServer } from 'node:http'
import { promisify } from 'node:util'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import session from 'express-session'
import { fastify } from 'fastify'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { open } from 'althing'
import { untilFired } from '../../core/contracts/waiting.ts'
import { createMiddleware, createSessionStore as forExpress, currentScope } from '../express/index.ts'
import { createSessionStore as forFastify } from '../fastify/index.ts'
import type { Althing } from '../../blocks/althing.ts'
import { listening, type WebServer } from '../web-servers.test-support.ts'

type Data = Record<string, unknown> & { destroy(done: (error?: unknown) => void): unknown }

/** What the handlers of both frameworks do with a session. */
type Handle = (path: string, data: Data) => Promise<unknown>

const secret = 'a secret of at least 32 characters'

const frameworks: Readonly<Record<string, (althing: Althing, handle: Handle) => Promise<WebServer>>> = {
  async 'express-session'(althing, handle) {
    const app = express()
    const store = forExpress(session, { althing })
    app.use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { maxAge: 60_000 } }))
    app.get('/:path', async (request, response) => {
      response.json((await handle(request.params.path, request.session as unknown as Data)) ?? null)
    })
    return await listening(createServer(app))
  },

  async '@fastify/session'(althing, handle) {
    const app = fastify({ forceCloseConnections: true })
    const store = forFastify({ althing })
    await app.register(cookie)
    await app.register(fastifySession, {
      store,
      secret,
      saveUninitialized: false,
      cookie: { maxAge: 60_000, secure: false },
    })
    app.get<{ Params: { path: string } }>('/:path', async (request) => {
      return JSON.stringify((await handle(request.params.path, request.session as unknown as Data)) ?? null)
    })
    const url = await app.listen({ host: '127.0.0.1', port: 0 })
    return { url, close: () => app.close() }
  },
}

let althing: Althing
const servers: WebServer[] = []

beforeEach(async () => {
  althing = await open('memory:')
})

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()))
  await althing.close()
})

test('a session that was changed is kept, also when the time for the request is up', async () => {
  const app = express()
  const store = forExpress(session, { althing })
  app.use(createMiddleware({ althing }))
  app.use(session({ store, secret, resave: false, saveUninitialized: false }))
  app.get('/', async (request, response) => {
    Object.assign(request.session, { user: 'ada' })
    await untilFired(currentScope()?.signal as AbortSignal)
    response.json('too late')
  })
  const server = await listening(createServer(app))
  servers.push(server)
  const answer = await fetch(server.url, { headers: { 'althing-deadline-ms': '50' } })
  expect([answer.status, await answer.json()]).toMatchObject([504, { error: { code: 'timeout' } }])
  const sessions = await new Promise((resolve) => store.all((_, all) => resolve(all)))
  expect(sessions).toMatchObject([{ user: 'ada' }])
})

describe.each(Object.entries(frameworks))('%s', (_, start) => {
  /** Two instances on one store, and a browser that may ask either. */
  async function started() {
    const entered = Promise.withResolvers<void>()
    const slow = Promise.withResolvers<void>()
    const handle: Handle = async (path, data) => {
      const own = data['cookie'] as { maxAge: number; originalMaxAge: number }
      if (path === 'minutes') return Math.round(own.originalMaxAge / 60_000)
      if (path.startsWith('keep-')) own.maxAge = Number(path.slice(5)) * 60_000
      else if (path === 'login') data['user'] = 'ada'
      else if (path === 'count') data['count'] = Number(data['count'] ?? 0) + 1
      else if (path === 'logout') await new Promise((resolve) => data.destroy(resolve))
      else if (path.startsWith('slow')) {
        entered.resolve()
        await slow.promise
        if (path === 'slow-change') data['changed'] = true
      }
      return { user: data['user'], count: data['count'] }
    }
    const instances = [await start(althing, handle), await start(althing, handle)] as const
    servers.push(...instances)
    let cookies = ''
    const ask = async (instance: 0 | 1, path: string): Promise<unknown> => {
      const answer = await fetch(`${instances[instance].url}/${path}`, { headers: { cookie: cookies } })
      const set = answer.headers.getSetCookie()[0]?.split(';')[0]
      if (set !== undefined) cookies = set
      return await answer.json()
    }
    return { ask, entered: entered.promise, goOn: slow.resolve }
  }

  test('all instances know the session, until it is ended on any of them', async () => {
    const { ask } = await started()
    await ask(0, 'login')
    expect(await ask(1, 'show')).toEqual({ user: 'ada' })
    expect([await ask(1, 'count'), await ask(0, 'count')]).toEqual([
      { user: 'ada', count: 1 },
      { user: 'ada', count: 2 },
    ])
    await ask(1, 'logout')
    expect(await ask(0, 'show')).toEqual({})
  })

  // connect-redis#75
  test('a slow request that changes nothing does not undo what others changed meanwhile', async () => {
    const { ask, entered, goOn } = await started()
    await ask(0, 'login')
    const slow = ask(0, 'slow')
    await entered
    await ask(1, 'count')
    goOn()
    await slow
    expect(await ask(0, 'show')).toEqual({ user: 'ada', count: 1 })
  })

  test.each([
    [1, 600],
    [600, 1],
  ])('a slow request does not undo a change of maxAge from %d to %d minutes', async (from, to) => {
    const { ask, entered, goOn } = await started()
    await ask(0, 'login')
    await ask(0, `keep-${from}`)
    const slow = ask(0, 'slow')
    await entered
    await ask(0, `keep-${to}`)
    goOn()
    await slow
    expect(await ask(1, 'minutes')).toBe(to)
  })

  test.each(['slow', 'slow-change'])(
    'a request (%s) under way at the logout does not log in again',
    async (path) => {
      const { ask, entered, goOn } = await started()
      await ask(0, 'login')
      const slow = ask(0, path)
      await entered
      await ask(1, 'logout')
      goOn()
      await slow
      expect(await ask(0, 'show')).toEqual({})
      expect(await ask(1, 'show')).toEqual({})
    },
  )
})

test('a request from before @fastify/session regenerated a session cannot overwrite it', async () => {
  const store = forFastify({ althing })
  const get = promisify(store.get)
  const set = promisify<string, object, void>(store.set)
  const replace = promisify<string, string, object, void>(store.compareAndSet)
  const sessionOf = (generation: string, user: string) => ({ user, __fastifySessionMetadata: { generation } })
  await set('first-id', sessionOf('first-id', 'guest'))
  const { kvs } = await althing.raw.range({ key: '\0', end: null })
  const stored = kvs.map(({ value }) => Buffer.from(value).toString()).join()
  expect([stored.includes('guest'), stored.includes('first-id')]).toEqual([true, false])
  await replace('first-id', 'first-id', sessionOf('second-id', 'ada'))
  for (const id of ['first-id', 'unknown'])
    await expect(replace(id, id, sessionOf(id, 'guest'))).rejects.toMatchObject({ code: 'ENOENT' })
  expect(await get('first-id')).toEqual(sessionOf('second-id', 'ada'))
})
