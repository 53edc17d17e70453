import type { Althing } from '../../src/blocks/althing.ts'
import { aggregates } from '../../src/blocks/streams/aggregates.ts'

export interface Member {
  readonly althing: Althing
  readonly index: number
  /** Reports that the effect of an operation has reached its receiver. */
  arrived(this: void): void
}

/** `key` differs for each call. */
export type FleetOperation = (key: string) => unknown

/** Sets up one process, and returns its operation. The processes take turns. */
export type Workload = (member: Member) => FleetOperation | Promise<FleetOperation>

const note = 'x'.repeat(100)

function each<T>(items: AsyncIterable<T>, take: (item: T) => unknown): void {
  void (async () => {
    for await (const item of items) take(item)
  })()
}

async function hostCounters({ althing, arrived }: Member) {
  const actors = althing.actors.open('counters', {
    // With more, 50 hosts are still rebalancing when the count starts.
    partitions: 16,
    state: { count: 0 },
    methods: {
      add(self) {
        self.set('count', self.state.count + 1)
        arrived()
      },
      addLater: (self) => self.timers.set('add', { after: 20 }),
    },
  })
  await actors.host()
  return actors
}

/** By block and operation. */
export const workloads: Record<string, Workload> = {
  'store: put': ({ althing: { store }, index, arrived }) => {
    each(store.watch(`own/${index}`), arrived)
    return () => store.put(`own/${index}`, note)
  },
  'actors: call': async (member) => {
    const actors = await hostCounters(member)
    return (key) => actors.call(key, 'add')
  },
  'actors: tell and timer': async (member) => {
    const actors = await hostCounters(member)
    return (key) => actors.tell(key, 'addLater')
  },
  'bus: request': async ({ althing: { bus }, arrived }) => {
    await bus.reply('price', () => note)
    return () => bus.request('price', note).then(arrived)
  },
  'bus: publish': async ({ althing: { bus }, index, arrived }) => {
    await bus.subscribe(`news.${index}`, arrived)
    return () => bus.publish(`news.${index}`, note)
  },
  'bus: live chunk': ({ althing: { bus }, index, arrived }) => {
    const live = bus.live(`answer/${index}`)
    each(live.follow(), arrived)
    return new Promise((resolve) => {
      void live.produce({}, ({ write }) => new Promise(() => resolve(() => write(note))))
    })
  },
  'cache: get': ({ althing, arrived }) => {
    const cache = althing.caches.open('users')
    return (key) => cache.get(key).then(arrived)
  },
  'cache: set': async ({ althing, arrived }) => {
    const cache = althing.caches.open('users')
    await cache.get('first')
    return (key) => cache.set(key, note).then(arrived)
  },
  'compute: run': async ({ althing: { compute }, arrived }) => {
    await compute.work({ tasks: { nothing: () => 0 } })
    return () => compute.run('nothing').then(arrived)
  },
  'config: set': async ({ althing: { config }, arrived }) => {
    await config.open('shop').ready
    return (key) => config.set('shop', { key }, { author: 'ada' }).then(arrived)
  },
  'cron: run': async ({ althing: { cron }, arrived }) => {
    await cron.schedule({ name: 'report', every: '24h', run: arrived })
    return () => cron.runNow('report')
  },
  'discovery: register': ({ althing: { discovery }, arrived }) => {
    discovery.watch('api')
    return async (key) =>
      (await discovery.register({ service: 'api', address: `${key}:80` })).close().then(arrived)
  },
  'elections: campaign': ({ althing: { elections }, index, arrived }) => {
    each(elections.observe(`own-${index}`), arrived)
    return async () => (await elections.campaign(`own-${index}`)).resign()
  },
  'files: write':
    ({ althing: { files }, arrived }) =>
    (key) =>
      files.write(`/${key}`, note).then(arrived),
  'ids: next': ({ althing, arrived }) => {
    const ids = althing.ids.segment('orders')
    return () => ids.nextAsync().then(arrived)
  },
  'locks: with': async ({ althing: { locks }, index, arrived }) => {
    await locks.acquire(`own-${index}`)
    return () => locks.with('shared', arrived)
  },
  'primitives: add to a counter': ({ althing: { counters }, index, arrived }) => {
    each(counters.changes(`own-${index}`), arrived)
    return () => counters.add(`own-${index}`)
  },
  'queues: add and await the result': ({ althing, arrived }) => {
    const queue = althing.queues.open('mail')
    queue.process(() => 1)
    return async () => (await queue.add(note)).result().then(arrived)
  },
  'resilience: take from a shared limit': ({ althing, arrived }) => {
    const limit = althing.resilience.limit('users', { calls: 100, every: '1m', shared: true })
    return (key) => limit.take(key).then(arrived)
  },
  'semaphores: with': async ({ althing: { semaphores }, index, arrived }) => {
    await semaphores.acquire(`own-${index}`, { limit: 3 })
    return () => semaphores.with('shared', { limit: 3 }, arrived)
  },
  'streams: checkpoint': async ({ althing: { streams, topics }, arrived }) => {
    const [clicks, counts] = [
      topics.open('clicks', { partitions: 1 }),
      topics.open('counts', { partitions: 1 }),
    ]
    await streams.run(
      'counts',
      (flow) =>
        flow
          .from(clicks)
          .keyBy(() => 'all')
          .window('w', { size: '5s' }, aggregates.count())
          .to(counts),
      { partitions: 1 },
    )
    return () => clicks.publish(note).then(arrived)
  },
  'topics: publish and consume': async ({ althing, arrived }) => {
    const topic = althing.topics.open('orders', { partitions: 8 })
    await topic.publish(note)
    each(topic.consume('billing'), arrived)
    return (key) => topic.publish(note, { key })
  },
  'workflows: run a workflow': ({ althing, arrived }) => {
    const orders = althing.workflows.open('order', async (saga) => {
      for (const name of ['reserve', 'charge', 'ship']) await saga.step(name, () => name)
    })
    return () => orders.run(1).then(arrived)
  },
  'workflows: signal a workflow, while all await another': async ({ althing, arrived }) => {
    const reviews = althing.workflows.open('review', (saga) => saga.waitFor('approved'))
    void reviews.result((await reviews.start(1)).id)
    return async (id) => {
      await reviews.start(1, { id })
      await reviews.signal(id, 'approved', note)
      await reviews.result(id).then(arrived)
    }
  },
  'tree: set data': async ({ althing: { tree }, index, arrived }) => {
    await tree.create(`/own-${index}`)
    void tree.nextChange(`/own-${index}`, 'child', { after: (await tree.children('/')).revision })
    return () => tree.setData(`/own-${index}`, Buffer.from(note)).then(arrived)
  },
  'tree: set data, with recursive watches': async ({ althing: { tree }, index, arrived }) => {
    await tree.create(`/own-${index}`)
    each(tree.changes(`/own-${index}`), arrived)
    return () => tree.setData(`/own-${index}`, Buffer.from(note))
  },
}
