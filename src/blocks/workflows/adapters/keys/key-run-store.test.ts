import { expect, test } from 'vitest'
import { prefixRange } from '../../../../core/base/bytes.ts'
import { overriding, simulate, sleep } from '../../../../core/block/test-bed.test-support.ts'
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
