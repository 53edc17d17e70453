import { setTimeout } from 'node:timers/promises'
import { aggregates, type Flow } from 'althing/streams'
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import type { BlockName } from '../../../src/blocks/services.ts'

/** The blocks that a customer's order or chat passes through. */
type Serving =
  | 'caches'
  | 'calls'
  | 'discovery'
  | 'ids'
  | 'locks'
  | 'queues'
  | 'resilience'
  | 'semaphores'
  | 'sessions'
  | 'transactions'

/** `name` is new each time. */
type Chore = (althing: Althing, name: string, signal: AbortSignal) => Promise<unknown>

/** What each instance does in turn with every other block. A new block does not compile until it has a place in the shop. */
export const chores: Record<Exclude<BlockName, Serving>, Chore> = {
  async actors({ actors }, name, signal) {
    await using shelves = actors.open('shelves', {
      state: { visits: 0 },
      partitions: 4,
      methods: {
        visit(self) {
          self.set('visits', self.state.visits + 1)
          return self.state.visits
        },
      },
    })
    await shelves.host({ signal })
    const visit = () => shelves.call('front', 'visit', undefined, { key: name, signal })
    assert.equal(await visit(), await visit())
  },
  async atomics({ atomics }) {
    const visits = atomics.value<number>('visits')
    const before = (await visits.get()) ?? 0
    await visits.update((now = 0) => now + 1)
    assert.ok(((await visits.get()) ?? 0) > before)
  },
  async barriers({ barriers }, name, signal) {
    const passed = await Promise.all([1, 2].map(() => barriers.wait(name, { parties: 2, signal })))
    assert.equal(new Set(passed.map(({ index }) => index)).size, 2)
  },
  bus: async ({ bus }, name, signal) => assert.equal(await bus.request('echo', name, { signal }), name),
  async compute({ compute }, _name, signal) {
    await using counts = await compute.mapReduce('countWords', { input: ['a', 'b', 'a'], signal })
    assert.deepEqual(Object.fromEntries(await counts.toArray()), { a: 2, b: 1 })
  },
  config: ({ config }, name) => config.set('shop', { motto: name }, { author: 'shop' }),
  counters: async ({ counters }) => assert.ok((await counters.get('turns')) < (await counters.add('turns'))),
  cron: ({ cron }) => cron.runNow('report'),
  async elections({ elections }, name, signal) {
    const leadership = await elections.campaign('manager', { candidate: name, signal })
    await leadership.resign()
  },
  async latches({ latches }, name, signal) {
    // Each new leader starts a lease anew. One that is longer than the calm between faults would never end.
    await latches.create(name, 1, { keepFor: '20s' })
    await Promise.all([latches.wait(name, { signal }), latches.countDown(name)])
  },
  async shards({ shards }, _name, signal) {
    await shards.create({ name: 'baskets', count: 2 }, { signal })
    assert.equal((await shards.describe('baskets', { signal })).shards.length, 2)
  },
  async streams({ streams, topics }, name, signal) {
    const key = 'visitor'
    const visits = topics.open<string>('visitors', { retention: { time: '5m' } })
    const count = (flow: Flow) => flow.from(visits).keyBy().aggregate('seen', aggregates.count())
    await using _job = await streams.run('visitors', count, { signal })
    const seen = async () => (await streams.state<number>('visitors', 'seen', key, { signal })) ?? 0
    const before = await seen()
    await visits.publish(name, { key, signal })
    while ((await seen()) === before) await setTimeout(100, undefined, { signal })
  },
  async topics({ topics }, name, signal) {
    const visits = topics.open<string>('visits', { retention: { time: '5m' } })
    await using consumer = visits.consume(name, { from: 'end', signal })
    await consumer.ready
    await visits.publish(name, { signal })
    for await (const { data } of consumer) if (data === name) break
    await visits.removeGroup(name)
  },
  async files({ files }, name, signal) {
    await files.write(`/receipts/${name}`, name, { parents: true, signal })
    assert.equal(await files.readText(`/receipts/${name}`, { signal }), name)
    assert.ok(await files.remove(`/receipts/${name}`, { signal }))
  },
  async tree({ tree }, name) {
    await using session = await tree.session({ ttl: '10s' })
    await tree.create(`/${name}`, undefined, { kind: 'ephemeral', session })
  },
}
