import { expect, test } from 'vitest'
import { prefixRange } from '../../../../core/base/bytes.ts'
import { keysUnder, overriding, simulate, sleep } from '../../../../core/block/test-bed.test-support.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import { TransactionService } from '../../../transactions/transaction-service.ts'
import { QueuedJobs } from './queued-jobs.ts'
import { describeRunStore } from '../../storage/run-store-cases.test-support.ts'
import { KeyRunStore } from './key-run-store.ts'
import { keys } from './run-keys.ts'

describeRunStore('runs in keys', (app) => {
  const jobs = new QueuedJobs(app)
  return { runs: new KeyRunStore(app, jobs), jobs }
})

test('the histories of ended runs are deleted many at a time, so that the sweep keeps up with the runs', () =>
  simulate(async (app) => {
    let deletions = 0
    const txn: Store['txn'] = (request, options) => {
      if (request.then?.some(({ op, key }) => op === 'delete' && key.startsWith(keys.history))) deletions += 1
      return app.store.txn(request, options)
    }
    const flow = new TransactionService({ ...app, store: overriding(app.store, { txn }) }).open(
      'flow',
      (workflow) => workflow.step('long', () => 'x'.repeat(3_000)),
      { keepFor: '1m' },
    )
    const pages = async () => (await app.store.range({ ...prefixRange(keys.history), limit: 1 })).count
    await Promise.all(Array.from({ length: 150 }, () => flow.run(null)))
    expect(await pages()).toBe(150)
    await sleep(app.world, 80_000)
    expect(await pages()).toBe(0)
    expect(deletions).toBeLessThan(6)
  }))

test.each([10_000, 200_000])('a status, a token and an update read no input or result of %i bytes', (size) =>
  simulate(async (app) => {
    let bytes = 0
    const counted = <Reply>(reply: Reply): Reply => {
      JSON.stringify(reply, (_, part) =>
        part?.value instanceof Uint8Array ? void (bytes += part.value.length) : part,
      )
      return reply
    }
    const store = overriding(app.store, {
      txn: (...call) => app.store.txn(...call).then(counted),
      range: (...call) => app.store.range(...call).then(counted),
    })
    const workflows = new TransactionService({ ...app, store })
    let token = ''
    const flow = workflows.open('flow', async (workflow, input: string) => {
      const approval = await workflow.createToken('approval')
      await workflow.step('ask', () => void (token = approval.token))
      for (const result of [input, 'short', 'x'.repeat(2_500), input])
        await workflow.step('fetch', () => result)
      workflow.onUpdate('size', () => input.length)
      await approval.wait()
      await workflow.sleep('idle', '1h')
    })
    await flow.start('x'.repeat(size), { id: '1' })
    await sleep(app.world, 1_000)
    const costOf = async (call: () => Promise<unknown>): Promise<number> => {
      bytes = 0
      await call()
      return bytes
    }
    expect(await costOf(() => flow.status('1'))).toBeLessThan(9_000)
    expect(await costOf(() => flow.update('1', 'size'))).toBeLessThan(9_000)
    expect(await costOf(() => workflows.resolveToken(token, true))).toBeLessThan(9_900)
    await sleep(app.world, 1_000)
    const status = await flow.status('1')
    expect(status.openSteps).toEqual(['idle'])
    // Without outlines, as an older release stores a run, the status is the same.
    for (const key of await keysUnder(app.store, keys.history))
      if (key.includes('/outline/')) await app.store.txn({ then: [{ op: 'delete', key }] })
    expect(await flow.status('1')).toEqual(status)
  }),
)

test('a short child that runs in the same process needs no second task of its parent', () =>
  simulate(async (app, bed) => {
    bed.simulation.network.setBase({ delayMsMean: 0.1 })
    const workflows = new TransactionService(app)
    let passes = 0
    const child = workflows.open('child', async () => 'done')
    const parent = workflows.open(
      'parent',
      (workflow) => (passes++, workflow.child('child', child, undefined)),
    )
    await sleep(app.world, 1_000)
    expect([await parent.run(undefined), passes]).toEqual(['done', 1])
  }))
