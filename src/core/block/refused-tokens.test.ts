import { expect, test } from 'vitest'
import { LockService } from '../../blocks/locks/lock.ts'
import { lastRefusedToken } from './refused-tokens.ts'
import { eventually, withBed } from './test-bed.test-support.ts'

test('a write under a lock that was taken away is noted for operators', () =>
  withBed(async (app) => {
    const { store, world } = app
    const locks = new LockService(app)
    const lock = await locks.acquire('stock')
    const put = { op: 'put', key: 'a', value: new Uint8Array(1) } as const
    await lock.txn({ then: [put] })
    expect(await lastRefusedToken(store)).toBeUndefined()
    const { key, token } = lock.fence
    // Both leave before the news of the first can be back.
    const taken = store.txn({ then: [{ op: 'delete', key }] })
    await expect(lock.txn({ then: [put] })).rejects.toMatchObject({ code: 'stale-token' })
    await taken
    await eventually(world, async () => expect(await lastRefusedToken(store)).toMatchObject({ key, token }))
    await locks.close()
  }))
