import { describe, expect, test, vi } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { replayWorkflow, testWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const succeeds = (work: Promise<unknown>) =>
  work.then(
    () => true,
    () => false,
  )
const fail = () => Promise.reject(new Error('503'))

describe('by default', () => {
  test("a step outlasts a minute's outage", () =>
    simulate(async (app) => {
      const { clock, logger } = app.world
      const [backMs, log] = [clock.wallMs() + 60_000, vi.spyOn(logger, 'log')]
      const flow = new TransactionService(app).open('flow', (workflow) =>
        workflow.step('call', async () => clock.wallMs() > backMs || (await fail())),
      )
      expect(await succeeds(flow.run(null))).toBe(true)
      expect(log.mock.calls.filter((line) => JSON.stringify(line).includes('to fail at once'))).toHaveLength(
        1,
      )
    }))

  test('generated ids are in time order', () =>
    simulate(async (app) => {
      const flow = new TransactionService(app).open('flow', async () => {})
      const ids: string[] = []
      for (let i = 0; i < 12; i++) {
        const together = await Promise.all([flow.start(null), flow.start(null)])
        ids.push(...together.map(({ id }) => id).sort())
        await sleep(app.world, 2 ** i)
      }
      expect(new Set(ids.filter((id) => /^[0-9a-f]{32}$/.test(id))).size).toBe(24)
      expect(ids).toEqual(ids.toSorted())
    }))

  test('a cancellation reaches a running step', () =>
    simulate(async (app) => {
      let signal: AbortSignal | undefined
      const flow = new TransactionService(app).open('flow', (workflow) =>
        workflow.step('slow', (step) => {
          signal = step.signal
          return sleep(app.world, 10_000)
        }),
      )
      await flow.start(null, { id: '1' })
      await sleep(app.world, 1_000)
      await flow.cancel('1')
      await sleep(app.world, 2_000)
      expect(signal?.aborted).toBe(true)
      await expect(flow.result('1', { timeout: '1s' })).rejects.toMatchObject({
        code: 'timeout',
      })
    }))

  test('a deadlock fails early', () =>
    testWorkflow(async ({ althing, now }) => {
      const startMs = now()
      const child = althing.workflows.open('child', (workflow) => workflow.lock('ada'))
      const parent = althing.workflows.open('parent', async (workflow) => {
        await workflow.lock('ada')
        await workflow.child('pay', child, null)
      })
      await expect(parent.run(null)).rejects.toThrow('deadlock')
      expect(now() - startMs).toBeLessThan(30_000)
    }))

  test('a signal that cannot join its transaction is refused, and so is an unknown option', () =>
    testWorkflow(async ({ althing }) => {
      const flow = althing.workflows.open('flow')
      await flow.start(null, { id: '1' })
      expect(await succeeds(flow.signal('1', 'go', 1, { transaction: { query: fail } as never }))).toBe(false)
      expect(await succeeds(flow.status('1', { timout: 1 } as object))).toBe(false)
      expect(await flow.status('1', { timeout: '1m' })).toMatchObject({ state: 'running' })
    }))

  test('an ended run and its id are kept for a week', () =>
    testWorkflow(async ({ althing, sleep }) => {
      const plan = althing.workflows.open('plan', async (_, name) => name)
      await plan.run('basic', { id: 'ada' })
      await sleep('3d')
      expect(await plan.run('pro', { id: 'ada' })).toBe('basic')
      await sleep('5d')
      expect(await succeeds(plan.status('ada'))).toBe(false)
      expect(await plan.run('team', { id: 'ada' })).toBe('team')
    }))

  test('steps that a rate limit refuses use up no attempt', () =>
    testWorkflow(async ({ althing }) => {
      const policy = althing.resilience.policy('mail', { limit: { calls: 1, every: '1h' } })
      const flow = althing.workflows.open('flow', (workflow) =>
        workflow.step('mail', () => policy.run(() => 'sent'), { attempts: 2 }),
      )
      const sent = await Promise.all([1, 2, 3, 4].map((n) => succeeds(flow.run(n))))
      expect(sent.filter(Boolean)).toHaveLength(4)
    }))
})

test("a definition's defaults apply wherever a call sets nothing", () =>
  testWorkflow(async ({ althing: { workflows }, sleep }) => {
    const child = workflows.open('child', (workflow) => workflow.waitFor('never'))
    const body = async (workflow: WorkflowContext) => {
      await Promise.allSettled([workflow.step('usual', fail), workflow.step('own', fail, { attempts: 1 })])
      await workflow.child('child', child, null, { id: workflow.id }).catch(() => {})
    }
    workflows.open('flow', body, {
      attempts: 2,
      backoff: { first: '1h' },
      childTimeout: '1d',
      keepFor: '30d',
    })
    const flow = workflows.open('flow')
    await flow.run(null, { id: 'long' })
    await flow.run(null, { id: 'short', keepFor: '1h' })
    await sleep('20d')
    const { steps } = await flow.history('long')
    expect(steps).toMatchObject([
      { tries: [{ error: '503' }, { error: '503' }] },
      { attempts: 1 },
      { state: 'failed' },
    ])
    expect(Number(steps[0]?.tries?.[1]?.atMs) - Number(steps[0]?.atMs)).toBeGreaterThanOrEqual(1_800_000)
    expect(await child.history('long')).toMatchObject({
      error: 'its time was up',
      startedBy: { name: 'flow', id: 'long' },
    })
    await expect(flow.status('short')).rejects.toMatchObject({ code: 'not-found' })
    const hangs = workflows.open(
      'hangs',
      (workflow) => workflow.step('call', () => new Promise(() => {}), { stopTimeout: 0 }),
      { attempts: 1, stepTimeout: 5 },
    )
    await expect(hangs.run(null)).rejects.toThrow('no answer within 5ms')
    for (const options of [{ attempts: 0 }, { keepFor: 'long' }, { perKey: { concurrency: 0 } }])
      expect(() => workflows.open('wrong', body, options)).toThrow(Object.keys(options)[0])
  }))

test('a history that was saved as JSON replays with its dates', () =>
  testWorkflow(async ({ althing }) => {
    const body = async (workflow: WorkflowContext) =>
      workflow.sleep('wait', (await workflow.step('read', () => new Date(5))).getTime())
    const flow = althing.workflows.open('flow', body)
    await flow.run(null, { id: '1' })
    await expect(
      replayWorkflow(body, JSON.parse(JSON.stringify(await flow.history('1')))),
    ).resolves.toBeUndefined()
  }))

test.each([
  ['lets a slow charge finish', 200_000, {}, 'charged'],
  ['stops a stuck one', 400_000, {}, 'stopped'],
  ['stops a short one with abortOnCancel', 4_000, { abortOnCancel: true }, 'stopped'],
])('a cancellation %s before its refund', (_, chargeMs, options, outcome) =>
  simulate(async (app) => {
    const compensate = vi.fn()
    const charge = ({ signal }: { signal: AbortSignal }) =>
      pause(app.world, chargeMs, signal).then(() => (signal.aborted ? 'stopped' : 'charged'))
    const body = (workflow: WorkflowContext) => workflow.step('charge', charge, { compensate })
    const flow = new TransactionService(app).open('flow', body, options)
    await flow.start(null, { id: '1' })
    await sleep(app.world, 1_000)
    await flow.cancel('1')
    expect(await succeeds(flow.result('1'))).toBe(false)
    expect(compensate).toHaveBeenCalledExactlyOnceWith(outcome, expect.anything())
  }),
)
