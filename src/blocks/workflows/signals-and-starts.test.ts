import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/replay-workflow.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { QueueService } from '../queues/queue-service.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

test('sendSignal tells a duplicate from a signal that came too late', () =>
  testWorkflow(async ({ althing }) => {
    const order = althing.workflows.open('order', (saga) => saga.waitFor('paid'))
    const pay = (key: string) => order.sendSignal('1', 'paid', key, { key })
    await expect(pay('a')).rejects.toMatchObject({ code: 'not-found' })
    await order.start(null, { id: '1' })
    expect([await pay('a'), await pay('a')]).toEqual(['accepted', 'duplicate'])
    await order.result('1')
    expect([await pay('a'), await pay('b'), await pay('b')]).toEqual(['duplicate', 'ended', 'ended'])
  }))

const race = async (saga: WorkflowContext) =>
  (await saga.race({ paid: saga.waitFor('paid'), due: saga.sleep('due', '20s') })).name

test.each<[string, number, (saga: WorkflowContext) => Promise<unknown>, unknown]>([
  ['an early signal beats the timer', 0, race, 'paid'],
  ['a late signal beats the timer too', 30_000, race, 'paid'],
  [
    "a late signal beats its wait's own timeout",
    30_000,
    (saga) => saga.waitFor('paid', { timeout: '20s' }).catch(() => 0),
    7,
  ],
])('after an outage of the workers, %s', (_, afterMs, body, result) =>
  simulate(async (app) => {
    const [first, second] = [new TransactionService(app), new TransactionService(app)]
    await first.open('order', body).start(null, { id: '1' })
    await sleep(app.world, 2_000)
    await first.close()
    await sleep(app.world, afterMs)
    await second.open('order').signal('1', 'paid', 7)
    await sleep(app.world, 30_000)
    expect(await second.open('order', body).result('1')).toEqual(result)
  }),
)

test('a stored start job runs its workflow once, even if it is redelivered after the workflow has expired', () =>
  simulate(async (app) => {
    // Never edit this sample: later versions must run such jobs.
    const stored = String.raw`{"path":"order/1","record":{"kind":"saga","nonce":"0f1e2d3c4b5a69788796a5b4c3d2e1f0","queue":"transactions/order","atMs":0,"input":"\"lamp\"","keepMs":1000,"state":"running","steps":[]}}`
    const seen: unknown[] = []
    const order = new TransactionService(app).open('order', (saga, input) =>
      saga.step('see', () => seen.push(input)),
    )
    const queue = new QueueService(app).open('transactions/order')
    for (let delivery = 0; delivery < 2; delivery++) {
      await queue.add(JSON.parse(stored), { key: 'order/1' })
      await sleep(app.world, 40_000)
      await expect(order.status('1')).rejects.toMatchObject({ code: 'not-found' })
    }
    expect(seen).toEqual(['lamp'])
  }))

test('a step with a long non-ASCII name can pass its key to once, and replays a small bigint', () =>
  testWorkflow(
    async ({ althing: { workflows } }) => {
      const body = async (saga: WorkflowContext) => {
        const rows = await saga.step('款'.repeat(100), ({ key }) => workflows.once('pay', { key }, () => 1n))
        await saga.sleep('rest', '1h')
        return rows + 1n
      }
      const order = workflows.open('order', body)
      expect(await order.run(null, { id: '1' })).toBe(2n)
      await replayWorkflow(body, await order.history('1'))
      await expect(workflows.once('pay', { key: 'k'.repeat(257) }, () => 1)).rejects.toThrow('1..256')
    },
    { crashes: true },
  ))
