import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { Queue, Worker } from '../../src/interop/bullmq/index.ts'
import { isModuleLoading } from '../../src/core/base/late-module.ts'
import { type Althing, open } from '../../src/index.ts'
import { replayWorkflow, testWorkflow } from '../../src/programs/testing/workflows/index.ts'
import { realImmediate } from '../../src/world/fake-clock.ts'
import { clockCases, clockStart, runClockCase } from './clock-cases.ts'

const day = 86_400_000

/** Unlike the package, the sources load their modules in real time. */
async function advance(ms: number): Promise<void> {
  do await new Promise<void>(realImmediate)
  while (isModuleLoading())
  await vi.advanceTimersByTimeAsync(ms)
}

async function opened(): Promise<Althing> {
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(() => althing.close())
  return althing
}

function faked(): Promise<Althing> {
  vi.useFakeTimers({ now: clockStart })
  return opened()
}

afterEach(() => void vi.useRealTimers())

describe.each(Object.entries(clockCases))('%s', (_, each) => {
  test('ends at its time and not before, with few timers', async () => {
    const althing = await faked()
    const after = vi.spyOn(althing.world.timers, 'after')
    expect(await runClockCase(althing, { advanceTimersByTimeAsync: advance }, each)).toEqual({
      before: false,
      after: true,
    })
    expect(after.mock.calls.length).toBeLessThan(10_000)
    await althing.close()
  })

  if (each.within === undefined && each.start.length === 3)
    test('is punctual within a longer advance, in a store that was opened earlier', async () => {
      const althing = await opened()
      vi.useFakeTimers({ now: clockStart })
      const { ms = 3 * day } = each
      const times: number[] = []
      await each.start(althing, ms, () => void times.push(Date.now() - clockStart.getTime()))
      await advance(1.5 * ms)
      expect(times).toEqual([ms])
    })
})

test('a daily schedule starts a workflow, which adds a job, which sets the timer of an actor', async () => {
  const { actors, cron, queues, workflows } = await faked()
  const times: string[] = []
  const users = actors.open('users', {
    state: {},
    methods: {
      plan: (self) => self.timers.set('ring', { after: '3h' }),
      ring: () => void times.push(new Date().toISOString()),
    },
  })
  await users.host()
  await users.call('ada', 'ring')
  const mails = queues.open('mails')
  mails.process(() => users.call('ada', 'plan'))
  const flow = workflows.open('flow', async (saga) => {
    await saga.sleep('wait', '1h')
    await saga.step('mail', async () => void (await mails.add(1, { delay: '2h' })))
  })
  await cron.schedule({ name: 'daily', schedule: '0 1 * * *', run: () => flow.start(1) })
  await advance(7 * day)
  expect(times.slice(1)).toEqual([1, 2, 3, 4, 5, 6, 7].map((date) => `2030-01-0${date}T07:00:00.000Z`))
})

test("BullMQ's delays follow too", async () => {
  const connection = await faked()
  const run = vi.fn(async () => {})
  await using queue = new Queue('mails', { connection })
  await using _ = new Worker('mails', run, { connection })
  await queue.add('remind', {}, { delay: day })
  await advance(day - 1)
  expect(run).not.toHaveBeenCalled()
  await advance(1)
  expect(run).toHaveBeenCalledOnce()
})

test.each<[string, () => unknown]>([
  ['an advance', () => advance(day)],
  ['a synchronous advance', () => vi.advanceTimersByTime(day)],
  ['a step of the wall clock', () => vi.setSystemTime(0)],
  ['clearing all timers', () => advance(day).then(vi.clearAllTimers)],
  ['running all timers', () => vi.runAllTimersAsync()],
  ['a second fake clock', () => advance(day).then(() => vi.useRealTimers().useFakeTimers())],
])('a lock and a worker survive %s, and the return to real time', async (_, move) => {
  const { locks, queues, store } = await opened()
  const lock = await locks.acquire('door', { ttl: '1m' })
  const queue = queues.open<number>('double')
  queue.process(({ data }) => 2 * data)
  await queue.add(0)
  vi.useFakeTimers()
  await queue.add(1)
  await move()
  expect(await (await queue.add(2)).result()).toBe(4)
  const delayed = await queue.add(3, { delay: 60 })
  vi.useRealTimers()
  expect(await delayed.result()).toBe(6)
  await store.put('key', 1, { fence: lock.fence })
  expect(lock.lost.aborted).toBe(false)
})

test('a revoked lease is still lost', async () => {
  const { locks, raw } = await faked()
  const lock = await locks.acquire('door')
  await advance(day)
  for (const { lease } of await raw.leases()) await raw.revokeLease(lease)
  await advance(day)
  expect(lock.lost.aborted).toBe(true)
})

test('work that waits for a time of day follows setSystemTime', async () => {
  const { actors, cron, queues } = await faked()
  const at = new Date('2030-02-02')
  const lateMs: Record<string, number> = {}
  const ran = (name: string): void => void (lateMs[name] = Date.now() - at.getTime())
  const users = actors.open('users', {
    state: {},
    methods: { plan: (self) => self.timers.set('ring', { at }), ring: () => ran('timer') },
  })
  await users.host()
  await users.call('ada', 'plan')
  const mails = queues.open<string>('mails')
  mails.process(({ data }) => ran(data))
  await mails.add('job', { at })
  await mails.repeat('yearly', 'repeat', { cron: '0 0 2 2 *' })
  await cron.schedule({ name: 'yearly', schedule: '0 0 2 2 *', run: () => ran('cron') })
  await advance(0)
  vi.setSystemTime(at.getTime() - 100)
  await advance(200)
  expect(lateMs).toEqual({ timer: 0, job: 0, repeat: 0, cron: 0 })
})

test('a step is retried while only Date is frozen', async () => {
  vi.setSystemTime(clockStart)
  const { workflows } = await opened()
  const declined = new Error('declined')
  const charge = vi
    .fn(async () => 'paid')
    .mockRejectedValueOnce(declined)
    .mockRejectedValueOnce(declined)
  const bill = workflows.open('bill', async (saga) => [saga.now(), await saga.step('charge', charge)])
  expect(await bill.run(1)).toEqual([clockStart.getTime(), 'paid'])
})

test('testWorkflow and replayWorkflow work under fake timers, and keep dates', async () => {
  vi.useFakeTimers({ now: clockStart })
  using warn = vi.spyOn(process, 'emitWarning')
  const endsAt = new Date('2030-01-15')
  const trial = async (saga: WorkflowContext, start: Date): Promise<Date> => {
    const endMs = start.getTime() + 14 * day
    const end = await saga.step('plan', () => new Date(endMs))
    await saga.sleep('trial', end.getTime() - saga.now())
    return new Date(saga.now())
  }
  await testWorkflow(
    async ({ althing }) => {
      const trials = althing.workflows.open('trial', trial)
      expect(await trials.run(clockStart, { id: 'ada' })).toEqual(endsAt)
      const history = await trials.history('ada')
      await replayWorkflow(trial, history)
      await replayWorkflow(trial, JSON.parse(JSON.stringify(history)))
    },
    { crashes: true },
  )
  expect(warn).not.toHaveBeenCalled()
})
