import { expect, test, vi } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { LockService } from './lock.ts'

test('without contention, an acquire costs one or two writes, and a release one', () =>
  simulate(async (app) => {
    const writes = (['txn', 'grantLease', 'revokeLease'] as const).map((call) => vi.spyOn(app.store, call))
    const locks = new LockService(app)
    const counts: number[] = []
    const count = () => counts.push(writes.reduce((sum, { mock }) => sum + mock.calls.splice(0).length, 0))
    for (const name of ['a', 'b']) {
      const lock = await locks.acquire(name)
      count()
      await lock.release()
      count()
    }
    expect(counts).toEqual([2, 1, 1, 1])
  }))
