import { setTimeout as realPause } from 'node:timers/promises'
import { afterEach, expect, test, vi } from 'vitest'
import { testWorkflow, type WorkflowTest } from '../../src/programs/testing/workflows/index.ts'
import { clockCases, clockStart, runClockCase } from './clock-cases.ts'

const hour = 3_600_000
const inTest = (body: (context: WorkflowTest) => unknown) => testWorkflow(body)
/** These call the global `setTimeout`, or keep a handler running while the time passes. */
const needsFakeTimers = /a timeout$|^elections|^bus|^config/

afterEach(() => void vi.useRealTimers())

test.each(Object.entries(clockCases).filter(([name]) => !needsFakeTimers.test(name)))('%s', (_, each) => {
  vi.useFakeTimers({ now: clockStart, toFake: ['Date'] })
  return inTest(async ({ althing, sleep }) => {
    const ends = await runClockCase(althing, { advanceTimersByTimeAsync: sleep }, each)
    expect(ends).toEqual({ before: false, after: true })
  })
})

test('a result waits for a delayed job, an actor timer, and the real work of both', () =>
  inTest(async ({ althing, now }) => {
    const mails = althing.queues.open('mails')
    const flow = althing.workflows.open('flow', async (workflow) => {
      await workflow.step('mail', async () => void (await mails.add(1, { delay: '2h' })))
      await workflow.waitFor('rung')
      return workflow.now()
    })
    const users = althing.actors.open('users', {
      state: {},
      methods: {
        plan: (self) => self.timers.set('ring', { after: '3h' }),
        ring: () => realPause(30).then(() => flow.signal('ada', 'rung')),
      },
    })
    await users.host()
    mails.process(() => realPause(30).then(() => users.call('ada', 'plan')))
    const dueMs = now() + 5 * hour
    expect(await flow.run(null, { id: 'ada' })).toBe(dueMs)
  }))

test('no run of a schedule is skipped while the last one does real work', () =>
  inTest(async ({ althing, sleep }) => {
    let runs = 0
    await althing.cron.schedule({ name: 'daily', every: '1d', run: () => realPause(20).then(() => runs++) })
    await sleep('5d')
    expect(runs).toBe(5)
  }))

test('a wait that nothing can end is reported, also beside workers', () =>
  inTest(async ({ althing }) => {
    althing.queues.open('mails').process(() => {})
    await althing.actors.open('users', { state: {}, methods: { run() {} } }).host()
    const flow = althing.workflows.open('flow', (workflow) => workflow.waitFor('never'))
    await expect(flow.run(null)).rejects.toThrow('never ends')
  }))

test.each([10, 200])('without a skip, a backoff and a timeout of %i ms pass in real time', (ms) =>
  inTest(async ({ althing }) => {
    const queue = althing.queues.open('flaky', { backoff: { first: ms } })
    queue.process(({ attempt }) => (attempt < 2 ? Promise.reject(new Error('503')) : attempt))
    expect(await (await queue.add(1)).result()).toBe(2)
    const flow = althing.workflows.open('flow', (workflow) =>
      workflow.step('hang', ({ signal }) => realPause(hour, 0, { signal }), { timeout: ms, attempts: 1 }),
    )
    await expect(flow.run(null)).rejects.toThrow('no answer within')
  }),
)

test("it works under the test runner's fake timers", () => {
  vi.useFakeTimers()
  return inTest(async ({ althing, sleep }) => {
    const send = vi.fn()
    althing.queues.open('mails').process(send)
    await althing.queues.open('mails').add(1, { delay: '1h' })
    await sleep('1h')
    expect(send).toHaveBeenCalledOnce()
  })
})
