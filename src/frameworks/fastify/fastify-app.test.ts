import { fastify } from 'fastify'
import { expect, onTestFinished, test } from 'vitest'
import { open, shutdown } from 'althing'
import { createHttpCache, createPlugin } from 'althing/fastify'

test('app.close() lets jobs finish before the onClose hooks', async () => {
  await using althing = await open('memory:', { accept: ['durable'] })
  const app = fastify()
  await app.register(createPlugin({ althing }))
  const order: string[] = []
  const began = Promise.withResolvers<void>()
  app.addHook('onClose', async () => void order.push('database'))
  const queue = app.althing.queues.open('a')
  queue.process(async () => {
    began.resolve()
    await expect.poll(() => althing.isLeaving).toBe(true)
    order.push('job')
  })
  await queue.add(1)
  await began.promise
  await app.close()
  expect(order).toEqual(['job', 'database'])
})

test('the HTTP cache keeps the page, but not the fields that earlier hooks set for one client', async () => {
  await using althing = await open('memory:')
  const app = fastify({ forceCloseConnections: true })
  onTestFinished(() => app.close())
  let made = 0
  app.addHook('onRequest', async ({ headers }, reply) => {
    if (headers['x-trace'] !== undefined) reply.header('x-for', headers['x-trace'])
  })
  app.addHook('onRequest', createHttpCache({ world: althing.world }).hook)
  app.get('/', (_, reply) => reply.header('cache-control', 'max-age=600').send({ made: ++made }))
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  for (const trace of ['a1', 'b2', null]) {
    const answer = await fetch(url, { headers: trace === null ? {} : { 'x-trace': trace } })
    expect([answer.headers.get('x-for'), await answer.json()]).toEqual([trace, { made: 1 }])
  }
})

test('shutdown finishes the requests of an app, and closes the app first', async () => {
  const althing = await open('memory:')
  const app = fastify()
  const order: string[] = []
  const stop = shutdown({ althing, app, close: [() => order.push('pool')], signals: [] })
  app.addHook('onClose', async () => void order.push('app'))
  app.get('/', async () => {
    void stop()
    await expect.poll(() => app.server.listening).toBe(false)
    return order.push('request')
  })
  expect(await (await fetch(await app.listen({ host: '127.0.0.1', port: 0 }))).text()).toBe('1')
  expect([await stop(), order]).toEqual([{ problems: [] }, ['request', 'app', 'pool']])
})
