import { describe, expect, test } from 'vitest'
import { refusal } from '../../../../core/contracts/errors.ts'
import type { CopyReport, ShardAdmin } from '../../../../core/contracts/shards.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { type GrowingCluster, sleep } from '../../../../cluster/node/growing-cluster.test-support.ts'
import { encodeCall } from '../../server/convergent-calls.ts'
import { isShardCopy } from '../../server/shard-copy.ts'
import type { TxnMutation } from '../../../../core/model/txn.ts'
import { BusService } from '../../../bus/bus.ts'
import { LockService } from '../../../locks/lock.ts'
import { TypedStore } from '../../../../core/store/typed-store.ts'
import { Session } from '../../../../core/store/session.ts'
import { putting, type ShardedScene, withShards } from '../../sharded-cluster.test-support.ts'

async function until(world: World, holds: () => Promise<boolean>): Promise<void> {
  while (!(await holds())) await sleep(world, 200)
}

async function reports(admin: ShardAdmin): Promise<CopyReport[]> {
  const { shards } = await admin.describe('s')
  return shards.flatMap(({ copies }) => copies.flatMap(({ report }) => report ?? []))
}

/** Cuts node 1 off from the other nodes. Resolves with two clients: one that reaches only that node, and one that reaches only the others. */
async function split({ cluster, world, open }: ShardedScene): Promise<{ alone: Store; others: Store }> {
  const { network } = cluster.simulation
  const alone = await clientAt(cluster, 'alone', open)
  const others = await clientAt(cluster, 'others', open)
  network.partition(['node1', 'alone'], ['node2', 'node3', 'others'])
  await sleep(world, 2_500)
  // A write to a node that is cut off would end as unknown. A read goes on to the next, and the client remembers.
  await Promise.all([alone, others].map((store) => store.range({ key: 'k' })))
  return { alone, others }
}

function clientAt(cluster: GrowingCluster, name: string, open: ShardedScene['open']): Promise<Store> {
  return new Promise((resolve) => {
    cluster.simulation.process(name, async (world) => {
      resolve(await open(world))
      await sleep(world, 600_000)
    })
  })
}

describe.each(['quorum', 'multi-primary'] as const)('a store replicated by %s', (replication) => {
  test('has keys and ranges across its shards', () =>
    withShards({ replication, count: 3 }, async ({ store, world, admin }) => {
      const typed = new TypedStore<number>(store)
      for (let i = 0; i < 12; i++) await typed.put(`k/${String(i).padStart(2, '0')}`, i)
      const revision = await typed.put('other', 1)
      expect(await typed.get('other')).toMatchObject({ value: 1, modRevision: revision })
      await sleep(world, 300)
      expect([await typed.delete('k/01'), await typed.delete('none')]).toEqual([true, false])
      const page = await typed.list('k/', { limit: 3 })
      expect([page.items.map(({ value }) => value), page.count, page.more]).toEqual([[0, 2, 3], 11, true])
      const back = await typed.list('k/', { order: 'descending', from: 'k/03' })
      expect([back.items.map(({ value }) => value), back.more]).toEqual([[3, 2, 0], false])
      expect(await store.range({ key: '', end: null, countOnly: true })).toMatchObject({ count: 12, kvs: [] })
      expect(await store.range({ key: 'z', end: 'a' })).toMatchObject({ count: 0, more: false })
      for (let i = 0; i < 6; i++) await store.txn({ then: [putting(`k/large${i}`, 'x'.repeat(600_000))] })
      expect(await typed.deletePrefix('k/')).toBe(17)
      expect((await typed.list('')).items.map(({ key }) => key)).toEqual(['other'])
      await until(world, async () => (await reports(admin)).every(({ tombstones }) => tombstones === 0))
      expect((await reports(admin)).reduce((sum, { keys }) => sum + keys, 0)).toBe(3)
    }))

  test('loses no acknowledged write while its copies move, restart and are replaced', () =>
    withShards(
      { replication, count: 1 },
      async ({ store, world, admin, cluster, all }) => {
        const acknowledged: Record<string, string> = {}
        let isWriting = true
        const writing = (async () => {
          for (let i = 0; isWriting; i++) {
            const write = store.txn({ then: [putting(`k${i}`, 'v')] }, { timeoutMs: 3_000 })
            await write.then(
              () => (acknowledged[`k${i}`] = 'v'),
              () => {},
            )
            await sleep(world, 150)
          }
        })()
        const nodes = async (): Promise<number[]> => {
          const [shard] = (await admin.describe('s')).shards
          return shard?.isMoving === false
            ? shard.copies.flatMap(({ node, report }) => (report === undefined ? [] : [node]))
            : []
        }
        const [{ id } = { id: 0 }] = (await admin.describe('s')).shards
        const before = await nodes()
        const [kept = 0] = before
        const target = [...[1, 2, 3, 4, 5].filter((node) => !before.includes(node)), kept]
        await admin.move('s', id, target)
        await until(world, async () => (await nodes()).join() === target.join())
        for (const node of target) {
          cluster.processOf(node).restart()
          await sleep(world, 1_000)
        }
        isWriting = false
        await writing
        await sleep(world, 500)
        cluster.processOf(kept).crash()
        await cluster.operate(world, 'member.remove', { id: kept })
        await until(world, async () => (await nodes()).length === 3)
        expect(Object.keys(acknowledged).length).toBeGreaterThan(10)
        expect(await all()).toMatchObject(acknowledged)
        expect([...cluster.ends.keys()]).toEqual([])
      },
      { nodes: 5, snapshotEntries: 10 },
    ))

  test('goes on on both sides of a partition, and keeps both versions', () =>
    withShards(
      { replication, count: 1, onPartition: 'continue', conflicts: 'keep-siblings' },
      async (scene) => {
        const { alone, others } = await split(scene)
        await new TypedStore(alone).put('cart', ['tea'])
        await new TypedStore(others).put('cart', ['jam'])
        scene.cluster.simulation.network.heal()
        await until(scene.world, async () =>
          (await reports(scene.admin)).some(({ conflicts }) => conflicts === 1),
        )
        await sleep(scene.world, 2_000)
        const carts = new TypedStore<string[]>(scene.store)
        const { values, context } = await carts.siblings('cart')
        expect(values).toEqual([['jam'], ['tea']])
        await carts.put('cart', values.flat(), { replaces: context })
        expect(await carts.siblings('cart')).toMatchObject({ values: [['jam', 'tea']], hasDelete: false })
      },
    ))
})

test('a causal read sees the causes of what it has read, in another shard too', () =>
  withShards({ replication: 'multi-primary', by: 'range', boundaries: ['m'] }, async (scene) => {
    const { alone, others } = await split(scene)
    const writer = new Session()
    await new TypedStore(alone).put('photo', 'cat', { session: writer })
    await new TypedStore(others).put('album', ['photo'], { session: new Session(writer.token) })
    const reader = new TypedStore(others)
    const causal = { consistency: 'causal', session: new Session(), timeoutMs: 3_000 } as const
    expect(await reader.get('album', causal)).toMatchObject({ value: ['photo'] })
    expect(await reader.get('photo', { consistency: 'eventual' })).toBeUndefined()
    await expect(reader.get('photo', causal)).rejects.toMatchObject({ retryable: true })
    scene.cluster.simulation.network.heal()
    expect(await reader.get('photo', { ...causal, timeoutMs: 30_000 })).toMatchObject({ value: 'cat' })
  }))

test('a quorum store refuses what it cannot give, explains weak choices once, and outlives a forged session', () =>
  withShards({ replication: 'quorum', count: 1 }, async ({ open, world, admin }) => {
    const warnings: string[] = []
    const logger = { log: (level: string, text: string) => void (level === 'warn' && warnings.push(text)) }
    const store = await open({ ...world, logger })
    const typed = new TypedStore(store)
    const missing = { code: 'missing-guarantee', outcome: 'none', message: expect.stringContaining('raft') }
    const calls = [
      () => typed.put('k', 1, { ifRevision: 0 }),
      () => typed.put('k', 1, { lease: 5 }),
      () => typed.update('k', () => 1),
      () => typed.transaction().thenPut('a', 1).thenPut('b', 2).commit(),
      () => typed.grantLease('10s'),
      () => typed.watch('k')[Symbol.asyncIterator]().next(),
      () => typed.get('k', { revision: 1 }),
      () => typed.get('k', { consistency: 'linearizable' }),
      () => typed.get('k', { consistency: 'causal' }),
      () => new BusService({ store, world }).publish('news', 1),
      () => new BusService({ store, world }).subscribe('news', () => {}),
    ]
    for (const call of calls) await expect(call(), String(call)).rejects.toMatchObject(missing)
    expect(() => new LockService({ store, world })).toThrow(/needs 'linearizable'/)
    await expect(typed.get('k', { quorum: { r: 4 } })).rejects.toThrow(
      'quorum.r is 4, but must be a whole number from 1 to 3',
    )
    await expect(typed.put('k', 1, { replaces: '1' })).rejects.toMatchObject({ code: 'invalid-argument' })
    expect([await typed.get('k'), warnings]).toEqual([undefined, []])

    for (let i = 0; i < 2; i++) await typed.get('k', { quorum: { r: 1 } })
    expect(warnings).toEqual([expect.stringContaining('R + W <= N (1 + 2 <= 3)')])

    const [{ id } = { id: 0 }] = (await admin.describe('s')).shards
    const session = new Session(`1~v${id}.2-2gosa7pa2gv~v${id}.99-5`)
    const revision = await typed.put('k', 1, { session })
    expect([revision < 2 ** 51, session.get(`v${id}.2`) <= revision, session.get(`v${id}.99`)]).toEqual([
      true,
      true,
      0,
    ])
    await store.close()
  }))

test('a copy checks rights before anything else, and takes only deletes while its disk is full', () =>
  withShards({ replication: 'multi-primary', count: 1 }, async ({ store, cluster }) => {
    const typed = new TypedStore(store)
    await typed.put('k', 1)
    const copies = cluster.running.flatMap((node) => [...node.copies.values()].filter(isShardCopy))
    const denied = refusal('permission-denied', 'no')
    const asked: unknown[] = []
    const caller = {
      authorize: ({ then }: TxnMutation) => {
        asked.push(...then)
        throw denied
      },
      may: () => false,
      authorizeOperator: () => {},
    }
    const operation = { op: 'delete', key: 'a', end: 'z', previous: true } as const
    const terms = { quorum: { n: 3, r: 1, w: 1 }, floor: new Map(), after: [], wantsSiblings: false }
    const call = encodeCall({ ...terms, operation, maxStalenessMs: undefined, replaces: undefined })
    expect(() => copies[0]?.ask(call, caller, () => {})).toThrow(denied)
    expect(asked).toEqual([operation])

    for (const copy of copies) copy.refuseGrowth('the disk is full')
    await expect(typed.put('k', 2)).rejects.toMatchObject({ code: 'no-space', outcome: 'none' })
    expect((await typed.get('k'))?.value).toBe(1)
    await typed.delete('k')
    expect(await typed.get('k')).toBeUndefined()
  }))
