// Every write takes a fence, and whatever takes a transaction takes the typed one.
import { type Althing, open, type Transaction, type WriteOptions } from 'althing'
import { expect, test } from 'vitest'
import type { TaskContext } from '../../src/blocks/compute/workers/perform.ts'
import { TypedStore } from '../../src/core/store/typed-store.ts'
import { overriding } from '../../src/core/block/test-bed.test-support.ts'

const inMemory = () => open('memory:', { accept: ['durable'] })
const stale = { code: 'stale-token', outcome: 'none' }
const invalid = { code: 'invalid-argument' }
let count = 0
const fresh = () => `n${count++}`

const writes: Record<string, (althing: Althing, options: WriteOptions) => Promise<unknown>> = {
  put: ({ store }, options) => store.put('a', 1, options),
  update: ({ store }, options) => store.update('a', () => 1, options),
  delete: ({ store }, options) => store.delete('a', options),
  deletePrefix: ({ store }, options) => store.deletePrefix('a', options),
  commit: ({ store }, options) => store.transaction().thenPut('a', 1).commit(options),
  'raw.txn': ({ raw }, options) => raw.txn({ then: [{ op: 'delete', key: 'a' }] }, options),
  'counters.delete': ({ counters }, options) => counters.delete('a', options),
  'latches.create': ({ latches }, options) => latches.create('a', 1, options),
  'latches.delete': ({ latches }, options) => latches.delete('a', options),
  'config.remove': ({ config }, options) => config.remove('a', options as object),
  'tree.create': ({ tree }, options) => tree.create('/a', undefined, options),
  'queue.add': ({ queues }, options) => queues.open('a').add(1, options),
  'queue.addMany': ({ queues }, options) => queues.open('a').addMany([{ data: 1 }], options),
  'queue.repeat': ({ queues }, options) => queues.open('a').repeat('a', 1, { every: '1h', ...options }),
  'queue.pause': ({ queues }, options) => queues.open('a').pause(options),
  'queue.cancel': async ({ queues }, options) =>
    queues.open('a').cancel((await queues.open('a').add(1)).id, options),
  'exchange.publish': async ({ bus }, options) => {
    await bus.exchange('a').bind('a', 'a')
    await bus.exchange('a').publish('a', 1, options)
  },
  'cache.set': ({ caches }, options) => caches.open(fresh()).set('a', 1, options),
  'cache.set with save': ({ caches }, options) => caches.open(fresh(), { save() {} }).set('a', 1, options),
  'cache.delete': ({ caches }, options) => caches.open(fresh()).delete('a', options),
  'cache.clear': ({ caches }, options) => caches.open(fresh()).clear(options),
  'events.append': ({ topics }, options) =>
    topics
      .events('a', { types: { seen: {} } })
      .append('a', [{ type: 'seen', data: 1 }], { expectedVersion: 0, ...options }),
}

test.each(Object.entries(writes))(
  '%s refuses a former holder, and admits the present one',
  async (_, write) => {
    await using althing = await inMemory()
    const former = await althing.locks.acquire('a')
    await former.release()
    const { fence } = await althing.locks.acquireAll(['a', 'b'])
    await expect(write(althing, { fence: former.fence })).rejects.toMatchObject(stale)
    await expect(write(althing, { fence: [...fence, former.fence] })).rejects.toMatchObject(stale)
    await expect(write(althing, { fence: former as never })).rejects.toMatchObject(invalid)
    expect(await althing.store.get('a')).toBeUndefined()
    await write(althing, { fence })
  },
)

test('a call refuses a fence or a reference that it cannot honour', async () => {
  await using althing = await inMemory()
  const { locks, bus, topics, queues } = althing
  const lock = await locks.acquire('a')
  const options: object = { fence: lock.fence }
  await expect(bus.publish('a', 1, options)).rejects.toMatchObject(invalid)
  await expect(async () => topics.open('a').publish(1, options)).rejects.toMatchObject(invalid)
  await expect(lock.txn(queues.open('a').writes(1) as never)).rejects.toMatchObject(invalid)
  const order = { by: 'ada', reason: 'a test', ...options }
  await expect(althing.cron.pause('a', order)).rejects.toThrow('fence')
  await expect(althing.semaphores.setLimit('a', 1, order)).rejects.toThrow('fence')
  await expect(locks.forceRelease('a', order)).rejects.toThrow('fence')
  const after = [await queues.open('a').add(1)]
  await expect(queues.open('b').add(1, { after })).rejects.toMatchObject(invalid)
  await queues.open('a').add(1, { after })
})

const inJob =
  (how: 'txn' | 'atEnd') =>
  async ({ queues }: Althing, transaction: Transaction<unknown>) => {
    const queue = queues.open(fresh(), { attempts: 1 })
    queue.process(async (job) => void (await job[how](transaction)))
    await (await queue.add(1)).result()
  }
const commits: Record<string, (althing: Althing, transaction: Transaction<unknown>) => Promise<unknown>> = {
  'lock.txn': ({ locks }, transaction) => locks.with('a', (lock) => lock.txn(transaction)),
  'multi-lock': async ({ locks }, transaction) =>
    (await locks.acquireAll([fresh(), fresh()])).txn(transaction),
  'job.txn': inJob('txn'),
  'job.atEnd': inJob('atEnd'),
  'task.atEnd': async ({ compute }, transaction) => {
    const name = fresh()
    await compute.work({ tasks: { [name]: (_: unknown, task: TaskContext) => task.atEnd(transaction) } })
    await compute.run(name, 1, { attempts: 1 })
  },
}

test.each(Object.entries(commits))('%s takes a typed transaction of its own store', async (_, commit) => {
  await using althing = await inMemory()
  await using other = await inMemory()
  const { store } = althing
  const secondClient = new TypedStore(overriding(althing.raw, {}))
  await commit(althing, store.transaction().ifAbsent('k/Ã©').thenPut('k/Ã©', 1))
  await commit(althing, secondClient.transaction().thenPut('k/a', 1))
  await Promise.allSettled([commit(althing, store.transaction().ifAbsent('k/a').thenPut('k/b', 1))])
  await expect(commit(althing, other.store.transaction().thenPut('k/c', 1))).rejects.toThrow('another store')
  expect((await store.list('k/')).items.map(({ key }) => key)).toEqual(['k/a', 'k/Ã©'])
})

test('raw.txn and guard take a typed transaction', async () => {
  await using althing = await inMemory()
  const { store, raw, locks } = althing
  await raw.txn(store.transaction().thenPut('a', 1))
  const guarded = (await locks.acquire('a')).guard(store.transaction().ifExists('a').thenDelete('a'))
  expect([await raw.txn(guarded), await raw.txn(guarded)]).toMatchObject([
    { succeeded: true },
    { succeeded: false },
  ])
})
