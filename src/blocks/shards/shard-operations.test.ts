import { describe, expect, test } from 'vitest'
import type { OperationContext, Operation } from '../../core/block/operation.ts'
import { get, put, sleep } from '../../cluster/node/growing-cluster.test-support.ts'
import { Migration } from '../../programs/migration/migration.ts'
import { open } from '../althing.ts'
import { operations } from './shard-operations.ts'
import { ShardService } from './shard-service.ts'
import { putting, type ShardedScene, withShards } from './sharded-cluster.test-support.ts'
import { openShardedStore } from '../open-sharded-store.ts'

/** Runs an operation as a command does, and resolves with what a terminal shows. */
function terminalOf({ cluster, world }: ShardedScene) {
  const context = { store: cluster.store(world), world } as Partial<OperationContext> as OperationContext
  return async (name: keyof typeof operations, input: Readonly<Record<string, unknown>> = {}) => {
    const operation: Operation = operations[name]
    const answer = await operation.run(context, input, {})
    expect(operation.answer.parse(answer)).toEqual(answer)
    return operation.show?.(answer, input, world.clock.wallMs()) ?? ''
  }
}

describe('the operations on shards', () => {
  test('split, wait, merge, move and remove a store that serves', async () => {
    const body = async (scene: ShardedScene): Promise<void> => {
      const { store, admin, all, settled } = scene
      const run = terminalOf(scene)
      const [name, timeout] = ['s', '1m']
      for (const key of ['ann', 'bob', 'zoe']) await put(store, key, key)
      const [shard = 0] = await settled()
      await run('split', { name, shard, at: 'm' })
      expect(await run('show', { name })).toContain(
        `split: keys go from shard ${shard} to shard ${shard + 1}`,
      )
      const shown = await run('wait', { name, timeout })
      expect(shown).toMatch(/before "m" +2 /)
      expect(shown).toMatch(/from "m" +1 /)
      await run('merge', { name, shard, into: shard + 1 })
      await run('wait', { name, timeout })
      await run('move', { name, shard: shard + 1, nodes: '4,3,2' })
      await run('wait', { name, timeout })
      const { shards } = await admin.describe(name)
      expect(shards).toMatchObject([{ isMoving: false, copies: [{ node: 4 }, { node: 3 }, { node: 2 }] }])
      expect(await run('configure', { name, splitSize: '1GiB', splitCallsPerSecond: 0 })).toMatch(
        /splits above 1(\.0)? GiB\n/,
      )
      expect(await run('list')).toMatch(/\ns +range +raft +1 +3 /)
      expect(await all()).toEqual({ ann: 'ann', bob: 'bob', zoe: 'zoe' })
      await run('remove', { name })
      expect(await run('list')).toBe('there are no sharded stores\n')
    }
    await withShards({ by: 'range' }, body, { nodes: 4 })
  })

  test('a wait says what is still on its way when its time is over, and copies say what they serve', async () => {
    await withShards({ count: 1, replicas: 2, onPartition: 'read-only' }, async (scene) => {
      const { cluster, world, admin, store } = scene
      await put(store, 'a', '1')
      const { id, copies } = (await admin.describe('s')).shards[0] ?? expect.unreachable()
      const [lost = 0, left = 0] = copies.map(({ node }) => node)
      cluster.processOf(lost).crash()
      await sleep(world, 10_000)
      await using shards = new ShardService({ store, world })
      const spare = [1, 2, 3].find((node) => node !== lost && node !== left) as number
      await shards.move('s', id, [left, spare])
      await expect(shards.wait('s', { timeoutMs: 5_000 })).rejects.toMatchObject({
        code: 'timeout',
        message: `timed out after 5s, the replicas of shard ${id} are still moving`,
      })
      expect(await terminalOf(scene)('show', { name: 's' })).toMatch(
        new RegExp(` ${left} .* reads \\(cut off\\)`),
      )
    })
  })

  test('an engine without shards has sessions, and refuses the rest', async () => {
    await using althing = await open('memory:')
    const session = althing.shards.session()
    await althing.store.put('a', 1, { session })
    const again = althing.shards.session(session.token)
    expect(await althing.store.get('a', { consistency: 'session', session: again })).toMatchObject({
      value: 1,
    })
    expect(althing.shards.explain({ n: 3, r: 1, w: 2 }).readsSeeWrites).toBe(false)
    await expect(althing.shards.list()).rejects.toMatchObject({ code: 'missing-guarantee', outcome: 'none' })
  })
})

test('a store migrates into shards and out again, and revisions grow in every shard', async () => {
  await withShards({ count: 4 }, async ({ cluster, world, store, open }) => {
    const keys = Array.from({ length: 12 }, (_, i) => `k${i}`)
    const plain = cluster.store(world)
    for (let round = 0; round < 10; round++) for (const key of keys) await put(plain, key, `${round}`)
    const into = await (await Migration.begin({ from: plain, to: store, world })).cutOver()
    let newest = 0
    for (const key of keys) {
      // By a client that has seen nothing, and key by key: a read of all would level the clocks.
      const fresh = await open()
      expect(await get(fresh, key)).toBe('9')
      const { revision } = await fresh.txn({ then: [putting(key, 'sharded')] })
      expect(revision).toBeGreaterThan(into.revision)
      newest = Math.max(newest, revision)
    }

    const endpoints = cluster.running.map(({ address }) => address)
    const other = await openShardedStore(world, { endpoints, shards: { name: 'other', by: 'range' } })
    const loose = await openShardedStore(world, {
      endpoints,
      shards: { name: 'loose', replication: 'quorum', count: 1 },
    })
    await expect(Migration.begin({ from: store, to: loose, world })).rejects.toMatchObject({
      code: 'missing-guarantee',
    })
    const migration = await Migration.begin({ from: await open(), to: other, world })
    const stop = new AbortController()
    const following = migration.follow(stop.signal)
    await sleep(world, 1_000)
    await put(store, 'late', 'too')
    await sleep(world, 2_000)
    stop.abort()
    await following
    expect((await other.range({ key: 'late' })).count).toBe(1)
    const out = await migration.cutOver()
    expect(out).toMatchObject({ keys: 13, passes: 1 })
    expect(out.newRevision).toBeGreaterThan(newest)
  })
})

test.each(['a', 'b', 'c'])('a migration starts from the clock of the busiest shard, that of %s', (key) =>
  withShards({ count: 4 }, async ({ cluster, world, store, open }) => {
    const to = cluster.store(world)
    const migration = await Migration.begin({ from: await open(), to, world })
    let newest = 0
    for (let n = 0; n < 30; n++) newest = (await store.txn({ then: [putting(key, `${n}`)] })).revision
    const report = await migration.cutOver()
    // One pass copies, and one finds no difference.
    expect([report.passes, await get(to, key)]).toEqual([2, '29'])
    expect(report.newRevision).toBeGreaterThan(newest)
  }),
)
