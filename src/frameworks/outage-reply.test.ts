import { createServer } from 'node:http'
import { AlthingError, open } from 'althing'
import express, { type ErrorRequestHandler } from 'express'
import { describe, expect, onTestFinished, test } from 'vitest'
import { decorated } from '../core/base/decorated.ts'
import { createMiddleware, createOutageHandler } from './express/index.ts'
import { frameworks, listening, type WebServer } from './web-servers.test-support.ts'

const outage = new AlthingError('unavailable', 'the store postgres://db is unavailable', { outcome: 'none' })

async function opened() {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  return althing
}

async function asking(starting: Promise<WebServer>) {
  const server = await starting
  onTestFinished(async () => void (await server.close()))
  return async (path = '/route') => {
    const response = await fetch(server.url + path)
    await response.text()
    return [response.status, response.headers.get('retry-after')]
  }
}

describe.each(Object.entries(frameworks))('%s', (_, start) => {
  test('answers 503 with Retry-After to an outage or overload, and 500 to other errors', async () => {
    let error: Error = outage
    const routes = { get: () => Promise.reject(error), post() {} }
    const ask = await asking(start({ althing: await opened() }, routes))
    expect(await ask()).toEqual([503, '1'])
    error = new AlthingError('overloaded', 'too many', { details: { retryAfterMs: 2_500 } })
    expect(await ask()).toEqual([503, '3'])
    for (error of [new Error('a bug'), new AlthingError('conflict', 'taken')])
      expect(await ask()).toEqual([500, null])
  })
})

test("in Express, the app's own error handler decides, unless the outage handler comes first", async () => {
  const althing = await opened()
  const own: ErrorRequestHandler = (_error, _request, response, _next) => void response.sendStatus(418)
  const answerWith = async (...handlers: ErrorRequestHandler[]) => {
    const inner = express().use(createMiddleware({ althing }))
    inner.get('/route', () => Promise.reject(outage))
    return await (await asking(listening(createServer(express().use(inner, ...handlers)))))()
  }
  expect(await answerWith(own)).toEqual([418, null])
  expect(await answerWith(createOutageHandler({ althing }), own)).toEqual([503, '1'])
})

test('readiness needs the store only on request', async () => {
  const { raw, world, resilience } = await opened()
  const althing = { world, resilience, raw: decorated(raw, { range: () => Promise.reject(outage) }) }
  const ask = await asking(listening(createServer(express().use(createMiddleware({ althing, health: {} })))))
  const answers = await Promise.all(
    ['', '?exclude=store', '?include=store'].map((query) => ask(`/readyz${query}`)),
  )
  expect(answers.map(([status]) => status)).toEqual([200, 200, 503])
})
