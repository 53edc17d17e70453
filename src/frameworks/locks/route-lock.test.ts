import { createServer } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Althing, open } from 'althing'
import * as forExpress from 'althing/express'
import * as forFastify from 'althing/fastify'
import * as forHono from 'althing/hono'
import type { Lock } from '../../blocks/locks/lock-types.ts'
import { listening, type WebServer } from '../web-servers.test-support.ts'
import type { RouteLockOptions } from './route-lock.ts'

let althing: Althing

beforeEach(async () => {
  althing = await open('memory:')
  vi.spyOn(althing.world.logger, 'log').mockImplementation(() => {})
  return () => althing.close()
})

type Work = (lock: Lock) => Promise<unknown>

const servers: Record<string, (options: RouteLockOptions<unknown>, work: Work) => Promise<WebServer>> = {
  Express(options, work) {
    const handler = forExpress.withLock<express.Request, express.Response>(
      options,
      async (_, response, lock) => {
        await work(lock)
        response.send('done')
      },
    )
    return listening(createServer(express().use(forExpress.createMiddleware({ althing })).get('/', handler)))
  },
  async Fastify(options, work) {
    const app = fastify({ forceCloseConnections: true }).register(forFastify.createMiddleware({ althing }))
    app.get(
      '/',
      forFastify.withLock(options, (_, __, lock) => work(lock).then(() => 'done')),
    )
    return { url: await app.listen({ host: '127.0.0.1', port: 0 }), close: () => app.close() }
  },
  Hono(options, work) {
    const app = new Hono().use(forHono.createMiddleware({ althing }))
    app.onError((_, context) => context.text('failed', 500))
    app.get(
      '/',
      forHono.withLock(options, (_, lock) => work(lock).then(() => new Response('done'))),
    )
    const listener = getRequestListener(app.fetch, { overrideGlobalObjects: false })
    return listening(createServer((request, response) => void listener(request, response)))
  },
}

describe.each(Object.entries(servers))('a lock around a route of %s', (framework, serve) => {
  async function urlOf(work: Work, options: Partial<RouteLockOptions<unknown>> = {}): Promise<string> {
    const server = await serve({ althing, name: 'a', waitTimeout: 0, ...options }, work)
    onTestFinished(async () => void (await server.close()))
    return server.url
  }

  test('is held until the handler has ended, though its client has left', async () => {
    const [began, left, end] = [
      Promise.withResolvers<void>(),
      Promise.withResolvers<void>(),
      Promise.withResolvers<void>(),
    ]
    const url = await urlOf(() => {
      forExpress.currentScope()?.signal?.addEventListener('abort', () => left.resolve())
      began.resolve()
      return end.promise
    })
    const client = new AbortController()
    fetch(url, { signal: client.signal }).catch(() => {})
    await began.promise
    client.abort()
    await left.promise

    const refused = await fetch(url)
    expect([refused.status, refused.headers.get('retry-after')]).toEqual([409, '1'])
    expect(await refused.text()).not.toContain('explain')
    end.resolve()
    await expect.poll(async () => (await fetch(url)).status).toBe(200)
  })

  test('is held until the handler has ended, though its client got 504', async () => {
    const end = Promise.withResolvers<void>()
    const work = vi.fn(() => end.promise)
    const url = await urlOf(work)
    const statuses: number[] = []
    // On a busy machine, the time may be up before the handler begins.
    while (work.mock.calls.length === 0)
      statuses.push((await fetch(url, { headers: { 'althing-deadline-ms': '50' } })).status)
    expect(statuses).toContain(504)
    expect((await fetch(url)).status).toBe(409)
    end.resolve()
    await expect.poll(async () => (await fetch(url)).status).toBe(200)
  })

  test('is released when the handler throws', async () => {
    const url = await urlOf(() => Promise.reject(new Error('broken')))
    expect((await fetch(url)).status).toBe(500)
    expect(await althing.locks.list()).toEqual([])
  })

  test('a request stops waiting at its deadline', async () => {
    const work = vi.fn(async () => {})
    const url = await urlOf(work, { waitTimeout: '1h' })
    const held = await althing.locks.acquire('a')
    expect((await fetch(url, { headers: { 'althing-deadline-ms': '50' } })).status).toBe(504)
    await expect.poll(async () => (await althing.locks.explain('a')).waiters).toEqual([])
    await held.release()
    expect(work).not.toHaveBeenCalled()
  })

  test('says so when the lock was lost, unless the answer has gone', async () => {
    const url = await urlOf(async (lock) => {
      await althing.locks.forceRelease('a', { by: 'ada', reason: 'a test' })
      await expect.poll(() => lock.isHeld).toBe(false)
    })
    expect((await fetch(url)).status).toBe(framework === 'Express' ? 200 : 503)
  })

  test('answers 400 to a name that is too long, and 503 without the store', async () => {
    const [long, plain] = [
      await urlOf(async () => {}, { name: () => 'a'.repeat(5_000) }),
      await urlOf(async () => {}),
    ]
    expect((await fetch(long)).status).toBe(400)
    await althing.close()
    expect((await fetch(plain)).status).toBe(503)
  })
})

test('refuses wrong options at once', () => {
  const lock = (options: object) => () =>
    forHono.withLock({ althing, name: 'a', ...options }, () => new Response())
  expect(lock({ name: undefined })).toThrow('name')
  expect(lock({ ttl: 'soon' })).toThrow('ttl')
  expect(lock({ timeout: 1 })).toThrow('timeout is not an option')
})
