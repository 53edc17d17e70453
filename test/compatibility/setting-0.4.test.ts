// Programs written for 0.4 have no setting. Each test also shows what `'0.5'` changes.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest'
import { createMemoryCache } from '../../src/blocks/cache/index.ts'
import { runCommand } from '../../src/cli/command-run.test-support.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { operationsChannel, type TracedOperation } from '../../src/core/contracts/tracing.ts'
import { createMiddleware } from '../../src/frameworks/express/index.ts'
import { type AlthingError, open, type Workflow } from '../../src/index.ts'
import { serveConsole } from '../../src/server/console/index.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

const outcomeOf = (call: Promise<unknown>) => call.catch((error: AlthingError) => error.code)

describe.each([undefined, '0.5'] as const)('with the setting %s', (compatibility) => {
  const either = (older: unknown, newer: unknown) => (compatibility === undefined ? older : newer)

  test('options that 0.4 ignored apply only under 0.5', () =>
    simulate(async ({ world }) => {
      await using althing = await open('memory:', { world, compatibility })
      const slow = () => sleep(world, 3_000).then(() => 'late')
      const memory = createMemoryCache({ world: althing.world })
      memory.set('a', 1, { ttl: '1s' })
      const queue = althing.queues.open('mail', { keepFor: 0 })
      queue.process(slow)
      const job = await queue.add(1)
      expect(await outcomeOf(job.result({ timeout: '1s' }))).toBe(either('late', 'timeout'))
      const load = althing.caches.open('users').getOrLoad('a', slow, { timeout: '1s' })
      expect(await outcomeOf(load)).toBe(either('late', 'timeout'))
      expect(memory.get('a')).toBe(either(1, undefined))
      await queue.drained()
      expect(await outcomeOf(queue.result(job.id))).toBe(either('late', 'not-found'))
      const added = queue.add(2, { onEnd() {} } as object).then(({ isNew }) => isNew)
      expect(await outcomeOf(added)).toBe(either(true, 'invalid-argument'))
    }))

  test('a restart repeats a completed child with a fixed id only under 0.5', () =>
    simulate(async ({ world }) => {
      await using althing = await open('memory:', { world, compatibility })
      let charges = 0
      const charge = althing.workflows.open('charge', (workflow) => workflow.step('card', () => ++charges))
      const order = althing.workflows.open('order', (workflow) =>
        workflow.child('pay', charge, null, { id: 'invoice' }).catch(() => 'paid before'),
      )
      await order.run(null, { id: '1' })
      await order.restart('1')
      expect([await order.result('1'), charges]).toEqual(either(['paid before', 1], [2, 2]))
    }))

  test("a call waits for an actor's undelivered job only under 0.5", () =>
    simulate(async ({ world }) => {
      await using althing = await open('memory:', { world, compatibility })
      const broken = { name: 'mail', add: () => Promise.reject(new Error('down')) }
      const users = althing.actors.open('users', {
        state: {},
        targets: [broken],
        methods: { greet: (self) => self.addJob(broken, 1, { id: 'hello' }) },
      })
      await users.host()
      await users.call('ada', 'greet')
      await users.close()
      const queue = althing.queues.open('mail')
      althing.actors.open('users', { state: {}, targets: [queue], methods: { greet() {} } })
      const startMs = world.clock.monotonicMs()
      expect(await queue.reschedule('hello', { delay: '1h' })).toBe(false)
      expect(Math.round((world.clock.monotonicMs() - startMs) / 1_000)).toBe(either(0, 5))
    }))

  test('a harmless query that contradicts the body is refused only under 0.5', async () => {
    await using althing = await open('memory:', { compatibility })
    const { url } = await serveConsole({ althing, listen: '127.0.0.1:0', alerts: false })
    const bodies = {
      'jobs?id=webhook&key=a': { data: '1', id: 'job' },
      'purge?dryRun=false': { dryRun: true },
    }
    for (const [path, body] of Object.entries(bodies)) {
      const request = { method: 'POST', body: JSON.stringify(body) }
      expect((await fetch(`${url}api/v1/queues/mail/${path}`, request)).status).toBe(either(200, 400))
    }
  })

  test("a traced route follows a rewritten URL, and keeps its router's numbers unless under 0.5", async () => {
    await using althing = await open('memory:', { compatibility })
    const routes = new Set<unknown>()
    const note = (span: unknown) => routes.add((span as TracedOperation).attributes['http.route'])
    subscribe(operationsChannel, note)
    onTestFinished(() => void unsubscribe(operationsChannel, note))
    const items = express.Router().get('/items', (_, response) => void response.sendStatus(404))
    await using server = express()
      .use(createMiddleware({ althing, shedLoad: false }), (request, _, next) => {
        request.url = '/api/2/items'
        next()
      })
      .use('/api/2', items)
      .listen(0, '127.0.0.1')
    await once(server, 'listening')
    await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/latest/items`)).text()
    await expect.poll(() => [...routes]).toContain(either('/api/2/items', '/api/:id/items'))
  })
})

test('an ignored duration warns, and names the setting', async () => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await using althing = await open('memory:')
  createMemoryCache({ world: althing.world }).set('a', 1, { idle: '1s' })
  expect(warn).toHaveBeenCalledWith(expect.stringMatching(/^idle .*'0.7'/), expect.anything())
})

test('a test double of `restart` needs no dry run', () => {
  expectTypeOf(async () => {}).toExtend<Workflow['restart']>()
})

test('`althing transactions` keeps its words', async () => {
  const url = `file:${scratchFolder('words')}`
  const althing = await open(url)
  await outcomeOf(althing.workflows.open('order', () => Promise.reject(new Error('no'))).run(1, { id: '1' }))
  await althing.close()
  const textOf = async (command: string) => (await runCommand([...command.split(' '), '--url', url])).out
  expect(await textOf('transactions list')).toBe('all transactions have ended\n')
  for (const verb of ['show order 1', 'history order 1', 'search']) {
    expect(await textOf(`tx ${verb}`)).toMatch(/saga.*aborted.* none/s)
    expect(await textOf(`workflows ${verb}`)).toMatch(/workflow.*aborted.* resume/s)
  }
})
