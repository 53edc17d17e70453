import { describe, expect, test } from 'vitest'
import { covering } from '../../../test/levels/level.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const minute = 60_000
type Body = (workflow: WorkflowContext, call: () => void) => Promise<void>

const refund: Body = async (workflow, compensate) => {
  await workflow.step('pay', () => 1, { compensate })
  throw reject('sold out')
}
const finalCharge: Body = async (workflow, call) => {
  await workflow.pointOfNoReturn()
  await workflow.step('pay', call)
}

describe.each([
  ['a compensation', refund, 'aborted'],
  ['an irreversible step', finalCharge, 'completed'],
] as const)('%s whose provider is down', (_, body, ending) => {
  async function parkedRun(app: App, { options = {}, error = new Error('down') } = {}) {
    const service = new TransactionService(app)
    const provider = { isDown: true, calls: 0 }
    const call = () => {
      provider.calls += 1
      if (provider.isDown) throw error
    }
    const flow = service.open('flow', (workflow) => body(workflow, call), options)
    await flow.start(null, { id: '1' })
    await sleep(app.world, 10 * minute)
    expect((await flow.status('1')).parked).toBe('pay: down')
    provider.calls = 0
    return { service, flow, provider }
  }

  test('stays in the list of parked runs, is retried slowly, and recovers by itself', () =>
    simulate(async (app) => {
      const { service, flow, provider } = await parkedRun(app)
      const found = async () => JSON.stringify(await service.search({ state: 'parked', error: 'pay: down' }))
      await sleep(app.world, 11 * minute)
      expect(await found()).toContain('pay: down')
      expect(provider.calls).toBeOneOf([2, 3, 4, 5])
      provider.isDown = false
      await sleep(app.world, 6 * minute)
      expect(await flow.status('1')).toMatchObject({ state: ending, parked: undefined })
      expect(await found()).not.toContain('pay: down')
    }))

  // In CI, the two kinds of step share these cases between them.
  const isOwn = (_case: unknown, index: number): boolean => index % 2 === Number(body === refund)

  test.each(
    covering(
      [
        ['retry', 1],
        ['skip', 0],
      ] as const,
      isOwn,
    ),
  )("ends at an operator's %s, and is not called afterwards", (action, calls) =>
    simulate(async (app) => {
      const { flow, provider } = await parkedRun(app)
      provider.isDown = false
      expect(await flow[action]('1')).toBe(true)
      await sleep(app.world, 2_000)
      expect((await flow.status('1')).state).toBe(ending)
      await sleep(app.world, 6 * minute)
      expect(provider.calls).toBe(calls)
    }),
  )

  test.each(
    covering(
      [
        ['with parkAfter', { options: { parkAfter: 3 } }],
        ['after a reject', { error: reject('down') }],
      ] as const,
      isOwn,
    ),
  )('waits for an operator %s', (_name, given) =>
    simulate(async (app) => {
      const { provider } = await parkedRun(app, given)
      await sleep(app.world, 6 * minute)
      expect(provider.calls).toBe(0)
    }),
  )
})

test('a cancel during a bad deploy leads to a refund after its rollback', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    let [isBad, refunds] = [false, 0]
    const flow = service.open('flow', async (workflow) => {
      if (isBad) await workflow.step('unguarded', () => 1)
      // This result moves the step from the record to a page.
      await workflow.step('pay', () => 'x'.repeat(3_000), { compensate: () => refunds++ })
      await workflow.sleep('visit', '9d')
    })
    await flow.start(null, { id: '1' })
    await sleep(app.world, 2_000)
    isBad = true
    await flow.cancel('1')
    await sleep(app.world, 2 * minute)
    expect((await service.search({ state: 'parked' })).runs).toHaveLength(1)
    isBad = false
    await sleep(app.world, 2 * minute)
    expect(refunds).toBe(1)
  }))
