import { describe, expect, test } from 'vitest'
import { refusal } from '../src/core/contracts/errors.ts'
import type { Store } from '../src/core/contracts/store.ts'
import type { World } from '../src/core/contracts/world.ts'
import { eventually, GrowingCluster, sleep } from '../src/cluster/node/growing-cluster.test-support.ts'
import { Althing } from '../src/blocks/althing.ts'
import { problem } from '../src/server/diagnosis/finding.ts'
import { shardFindings } from '../src/blocks/shards/server/shard-findings.ts'
import { withContents } from '../src/programs/diagnosis/space-findings.ts'
import { withShards } from '../src/blocks/shards/sharded-cluster.test-support.ts'
import { openClusterStore } from '../src/blocks/open-stores.ts'

const MiB = 1024 * 1024
const quotaBytes = 16 * MiB
const small = { store: { bounds: { quotaBytes } } }
const noSpace = { code: 'no-space', outcome: 'none' }
const endpoints = ['node1:7400', 'node2:7400', 'node3:7400']
const jobs = (length: number) => Array.from({ length }, (_, data) => ({ data }))
const put = (store: Store, key: string, bytes: number) =>
  store.txn({ then: [{ op: 'put', key, value: new Uint8Array(bytes) }] })
const unfill = (store: Store) => store.txn({ then: [{ op: 'delete', key: 'fill/', end: 'fill0' }] })

/** Until not one byte more is taken. */
async function fill(store: Store): Promise<void> {
  let count = 0
  for (const bytes of [1_000_000, 100_000, 10_000, 1_000, 0]) {
    const filling = async () => {
      while (count < 1_000) await put(store, `fill/${count++}`, bytes)
    }
    await expect(filling()).rejects.toMatchObject(noSpace)
  }
}

function onOneNode(body: (app: Althing, cluster: GrowingCluster) => Promise<void>): Promise<void> {
  const cluster = new GrowingCluster(1, 1, small)
  return cluster.client(async (world) => {
    await sleep(world, 1_500)
    await body(new Althing(cluster.store(world), world), cluster)
  })
}

const accounts = ({ actors }: Althing) =>
  actors.open('accounts', {
    partitions: 1,
    state: { note: undefined as string | undefined },
    methods: {
      note: (self, note: string) => self.set('note', note),
      erase: (self) => self.set('note', undefined),
    },
  })

const order = ({ transactions }: Althing, undone: string[] = []) =>
  transactions.open('order', async (saga, _input: null) => {
    await saga.step('reserve', () => 1, { compensate: () => void undone.push(saga.id) })
    await saga.waitFor('approval')
    return await saga.step('charge', () => 'paid')
  })

describe('a full store', () => {
  test('lets a new process finish and remove the work of every block', () =>
    onOneNode(async (old, cluster) => {
      const { world } = old
      for (const name of ['done', 'purged']) await old.queues.open(name).addMany(jobs(3))
      await old.compute.submit('double', 21, { id: 'run' })
      await old.compute.submit('other', 1, { id: 'cancelled' })
      const oldOrder = order(old)
      for (const id of ['paid', 'undone']) await oldOrder.start(null, { id })
      const oldAccounts = accounts(old)
      await oldAccounts.host()
      await oldAccounts.call('ann', 'note', 'x')
      for (const path of ['/a/1', '/a/2', '/b/3']) await old.files.write(path, 'x', { parents: true })
      await old.caches.open('users', { ttl: '1h' }).set('ann', 1)
      await old.topics.open('orders', { partitions: 1 }).publish(1)
      for (const path of ['/p', '/p/c']) await old.tree.create(path)
      await sleep(world, 2_000)
      await old.close()

      // Over the quota by more than the steps below free.
      const app = new Althing(cluster.store(world), world)
      await cluster.operate(world, 'store.set-quota', { quotaBytes: quotaBytes + MiB / 4 })
      await fill(app.raw)
      await cluster.operate(world, 'store.set-quota', { quotaBytes })

      const queue = app.queues.open<number>('done')
      const added: unknown[] = []
      queue.process(({ id, atEnd }) => {
        void queue.add(0).then(
          (job) => added.push(job),
          () => {},
        )
        atEnd(app.store.transaction().thenPut(`receipts/${id}`, 1))
      })
      await queue.drained()
      expect([added, (await app.store.list('receipts/')).count]).toEqual([[], 3])
      expect(await app.queues.overview.purge('purged', { state: 'waiting' })).toHaveLength(3)

      await app.compute.cancel('cancelled')
      await app.compute.work({ tasks: { double: (n: number) => 2 * n } })
      expect(await app.compute.result('run')).toBe(42)
      await expect(app.compute.submit('double', 1)).rejects.toMatchObject(noSpace)

      const undone: string[] = []
      const saga = order(app, undone)
      await saga.signal('paid', 'approval', true)
      await saga.cancel('undone')
      expect(await saga.result('paid')).toBe('paid')
      await expect(saga.result('undone')).rejects.toMatchObject({ code: 'failed' })
      expect(undone).toEqual(['undone'])
      await expect(saga.start(null)).rejects.toMatchObject(noSpace)

      const actors = accounts(app)
      await actors.host()
      await Promise.all([
        expect(actors.call('bob', 'note', 'x')).rejects.toMatchObject({ code: 'no-space' }),
        actors.call('ann', 'erase'),
      ])

      await Promise.all([
        expect(app.files.write('/new', 'x')).rejects.toMatchObject(noSpace),
        app.files.remove('/b/3'),
      ])
      await app.files.remove('/a', { recursive: true })
      await app.files.collect()

      const users = app.caches.open('users', { ttl: '1h' })
      await expect(users.set('bob', 1)).rejects.toMatchObject(noSpace)
      await users.clear()

      const topic = app.topics.open('orders', { partitions: 1 })
      const consumer = topic.consume('billing', { commit: 'manual' })
      for await (const message of consumer) {
        await consumer.commit(message)
        break
      }
      await topic.remove()
      await app.tree.delete('/p/c')
      await (await app.locks.acquire('clean-up')).release()
      await (await app.elections.campaign('cleaner')).resign()

      await expect(put(app.raw, 'more', 0)).rejects.toMatchObject(noSpace)
      const { advice } = await withContents(problem('quota', 'full', 'free room'), app.raw)
      expect(advice).toMatch(/^free room. 16.* MiB are your own keys: althing del PREFIX --prefix$/)
      await app.store.delete('fill/0')
      await put(app.raw, 'more', 500_000)
    }))

  test('drains although its quota was set far below its size', () =>
    onOneNode(async ({ queues, raw, world }, cluster) => {
      const queue = queues.open('mails')
      const job = await queue.add(1)
      await cluster.operate(world, 'store.set-quota', { quotaBytes: 26 * MiB })
      await fill(raw)
      await cluster.operate(world, 'store.set-quota', { quotaBytes })
      queue.process(() => 'sent')
      expect(await job.result()).toBe('sent')
    }))

  test('gains room from a purge of small jobs, and their dependents still fail', () =>
    onOneNode(async ({ queues, raw }) => {
      const queue = queues.open('mails')
      const dependent = await queue.add(0, { after: [await queue.add(0)], delay: '1h' })
      await queue.addMany(jobs(1_500))
      await fill(raw)
      await queues.overview.purge('mails', { state: 'waiting' })
      await put(raw, 'more', 100_000)
      queue.process(() => {})
      await expect(dependent.result()).rejects.toMatchObject({ details: { reason: 'dependency' } })
    }))

  test('on a low disk ends the running job and starts no other', () =>
    onOneNode(async ({ queues }, cluster) => {
      const queue = queues.open('mails')
      const [first, second] = await queue.addMany(jobs(2))
      queue.process(() => cluster.leader?.host.refuseGrowth('the disk is almost full'))
      await first?.result()
      expect(await queues.overview.purge('mails', { state: 'waiting' })).toEqual([second?.id])
    }))
})

const workers: Record<string, (app: Althing, work: () => void) => Promise<unknown>> = {
  job({ queues }, work) {
    const queue = queues.open('mails')
    queue.process(work)
    return queue.add(1).then((job) => job.result())
  },
  task: ({ compute }, work) => compute.work({ tasks: { work } }).then(() => compute.run('work', 1)),
  saga: ({ transactions }, work) =>
    transactions.open('s', (saga, _input: null) => saga.step('a', work)).run(null),
  async 'cron run'({ cron, world }, run) {
    await cron.schedule({ name: 'c', schedule: '0 3 1 6 *', run })
    await cron.runNow('c')
    await sleep(world, 100_000)
    expect(await cron.history('c')).toMatchObject([{ outcome: 'succeeded' }])
  },
}

test.each(Object.keys(workers))('on a server without a reserve, a %s waits to store its end', (name) =>
  onOneNode(async ({ world }, cluster) => {
    let [runs, fullUntilMs] = [0, 0]
    const store = cluster.store(world)
    const txn = store.txn.bind(store)
    store.txn = (request, options) =>
      world.clock.monotonicMs() < fullUntilMs && request.then?.some(({ op }) => op === 'put')
        ? Promise.reject(refusal('no-space', 'database space exceeded'))
        : txn(request, options)
    await workers[name]?.(new Althing(store, world), () => {
      if (runs++ === 0) fullUntilMs = world.clock.monotonicMs() + 90_000
    })
    expect(runs).toBe(1)
  }),
)

test.each(['raft', 'quorum'] as const)('a shard replicated by %s keeps the quota', (replication) =>
  withShards(
    { replication, count: 1 },
    async ({ store, world, cluster }) => {
      expect(await shardFindings(store, quotaBytes)).toEqual([])
      await fill(store)
      expect(await shardFindings(store, quotaBytes)).toMatchObject([{ check: 'quota' }])
      await store.txn({ then: [{ op: 'delete', key: 'fill/0' }] })
      await sleep(world, 1_000)
      await put(store, 'again', 900_000)
      await cluster.operate(world, 'store.set-quota', { quotaBytes: 2 * quotaBytes })
      await sleep(world, 1_000)
      await put(store, 'more', 900_000)
    },
    small,
  ),
)

async function disturb(cluster: GrowingCluster, world: World): Promise<void> {
  const id = cluster.leader?.id ?? 1
  const draw = world.random.float()
  if (draw < 0.4) cluster.processOf(id).restart()
  else cluster.simulation.network.isolate(draw < 0.8 ? `node${id}` : 'worker')
  await sleep(world, 3_000 * world.random.float())
  cluster.simulation.network.heal()
  await sleep(world, 4_000)
}

test.each(Array.from({ length: 15 }, (_, i) => i + 1))(
  'under faults a full store stays within its reserve, and every job runs once (seed %i)',
  { tags: 'long' },
  async (seed) => {
    const cluster = new GrowingCluster(seed, 3, small)
    const runs: number[] = []
    await cluster.client(async (world) => {
      const { queues, raw } = new Althing(cluster.store(world), world)
      await queues.open('reports').addMany(jobs(60))
      await fill(raw)
      cluster.simulation.process('worker', async (own) => {
        const app = new Althing(openClusterStore(own, { endpoints, timeoutMs: 30_000 }), own)
        // Together the reports are larger than the reserve.
        const worker = app.queues.open<number>('reports').process(
          async ({ data, atEnd }) => {
            runs.push(data)
            await sleep(own, 8_000 * own.random.float())
            atEnd(app.store.transaction().thenPut(`reports/${data}`, 'x'.repeat(150_000)))
          },
          { concurrency: 4 },
        )
        await worker.closed
      })
      for (let round = 0; round < 5; round++) {
        await disturb(cluster, world)
        for (const { host } of cluster.running) expect(host.space.bytes).toBeLessThan(quotaBytes + 8 * MiB)
      }
      const stored = () => cluster.leader?.host.model.keysIn({ key: 'reports/', end: 'reports0' }).length
      await eventually(
        world,
        'each started job has ended',
        () => runs.length > 10 && stored() === runs.length,
      )
      expect(runs.length).toBeLessThan(20)
      await unfill(raw)
      await queues.open('reports').drained()
      expect([runs.length, stored()]).toEqual([60, 60])
    })
  },
)
