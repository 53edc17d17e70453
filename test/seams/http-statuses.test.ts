import { describe, expect, test, vi } from 'vitest'
import { type Althing, open } from '../../src/blocks/althing.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import { testWorkflow } from '../../src/programs/testing/workflows/index.ts'

const throwing = (fields: object) => () => Promise.reject(Object.assign(new Error('refused'), fields))
const answering = (status: number) => () => new Response(null, { status })

test.each([
  ['an error with statusCode 402', throwing({ statusCode: 402 }), 0],
  ['an error with status 404', throwing({ status: 404 }), 0],
  ['an error with a 400 response', throwing({ status: 'BAD', response: { status: 400 } }), 0],
  ['an error with status 408', throwing({ status: 408 }), 2],
  ['an error with status 429', throwing({ status: 429 }), 2],
  ['an error with status 500', throwing({ status: 500 }), 2],
  ['a 503 response', answering(503), 2],
  ['a 404 response', answering(404), 0],
  ['data with a status', () => ({ status: 503 }), 0],
])('a policy judges %s', async (_, work, failures) => {
  await using althing = await open('memory:')
  const policy = althing.resilience.policy('pay', { attempts: 2, backoff: { first: 1, max: 1 } })
  await policy.run<unknown>(work).catch(() => {})
  expect(policy.view.failures).toBe(failures)
})

test("a step's response keeps its status", async () => {
  await using althing = await open('memory:')
  const order = althing.workflows.open('order', (workflow) => workflow.step('charge', answering(201)))
  expect(await order.run(undefined)).toEqual({ ok: true, status: 201 })
})

const retries = { attempts: 2, backoff: { first: 1, max: 1 } }
const runners: Record<string, (althing: Althing, run: () => Response) => Promise<unknown>> = {
  async job({ queues }, run) {
    queues.open('hooks').process(run)
    await (await queues.open('hooks').add(1, retries)).result()
  },
  step: ({ workflows }, run) =>
    workflows.open('order', (workflow) => workflow.step('charge', run, retries)).run(null),
  async 'cron run'({ cron }, run) {
    await cron.schedule({ name: 'ping', schedule: '0 0 29 2 *', run, ...retries })
    await cron.runNow('ping')
    await expect.poll(async () => (await cron.history('ping'))[0]?.outcome).toBe('succeeded')
  },
}

describe.each(Object.entries(runners))('a %s', (_, runner) => {
  test.each([
    [503, 2],
    [429, 2],
    [302, 1],
  ] as const)('with a first status %i makes %i calls', async (status, calls) => {
    await using althing = await open('memory:', { logger: { log() {} } })
    const run = vi.fn(answering(200)).mockImplementationOnce(() => new Response('sorry', { status }))
    await runner(althing, run)
    expect(run).toHaveBeenCalledTimes(calls)
  })
})

test.each(['job', 'step'])('a %s that returns a 402 fails at once', async (name) => {
  await using althing = await open('memory:', { logger: { log() {} } })
  const run = vi.fn(answering(402))
  await expect(runners[name]?.(althing, run)).rejects.toThrow('status 402')
  expect(run).toHaveBeenCalledOnce()
})

test.each([
  ['that failed has nothing to undo', 503, 'rolled back'],
  ['that succeeded is parked', 200, 'it is parked'],
])('if its refund answers 404, a charge %s', (_, status, outcome) =>
  testWorkflow(async ({ althing }) => {
    const order = althing.workflows.open('order', async (workflow) => {
      await workflow.step('charge', answering(status), { attempts: 1, compensate: answering(404) })
      throw reject('sold out')
    })
    await expect(order.run(null)).rejects.toThrow(outcome)
  }),
)
