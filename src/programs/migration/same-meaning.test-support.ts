import { expect } from 'vitest'
import type { Store } from '../../core/contracts/store.ts'
import { putJson } from '../../core/block/key-operations.ts'
import type { App } from '../../core/block/test-bed.test-support.ts'
import { Tree } from '../../blocks/tree/tree.ts'
import { QueueOverview } from '../../blocks/queues/queue-overview.ts'
import { QueueService } from '../../blocks/queues/queue-service.ts'

const dayMs = 86_400_000

/** Writes data whose meaning is in revisions, versions and leases. Resolves with a check of any store that it has moved to. */
export async function writeDerivedData(app: App): Promise<(store: Store) => Promise<void>> {
  const [tree, queues] = [new Tree(app), new QueueService(app)]
  await tree.create('/a')
  await tree.create('/a/b')
  for (const text of ['1', '2']) await tree.setData('/a', Buffer.from(text))
  await tree.delete('/a/b')
  await tree.create('/a/c')
  for (const id of ['create', 'pay', 'cancel']) await queues.open('orders').add(id, { id })
  await Promise.all([tree.close(), queues.close()])
  await app.store.txn({
    then: [putJson('voucher', 50, (await app.store.grantLease({ ttlMs: dayMs })).lease)],
  })
  const meaningIn = async (store: Store) => {
    const there = new Tree({ ...app, store })
    const stats = await Promise.all(['/', '/a', '/a/c'].map((path) => there.exists(path)))
    await there.close()
    const { jobs } = await new QueueOverview(store, app.world).jobs('orders', { limit: 10 })
    const lease = (await store.leases()).find(({ keys }) => keys.includes('voucher'))
    return {
      stats,
      jobs: jobs.map(({ id }) => id),
      days: Math.round((lease?.ttlMs ?? 0) / dayMs),
    }
  }
  const before = await meaningIn(app.store)
  return async (store) => expect(await meaningIn(store)).toEqual(before)
}
