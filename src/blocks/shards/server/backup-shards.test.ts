import { describe, expect, test } from 'vitest'
import { fileIdentityKey, fileUploadsPrefix } from '../../../core/contracts/file-marks.ts'
import type { ShardAdmin } from '../../../core/contracts/shards.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { openNodeStorage } from '../../../cluster/storage/node-storage.ts'
import { putting, type ShardedScene, withShards } from '../sharded-cluster.test-support.ts'
import { textCodec } from '../../../core/store/codecs.ts'
import { TypedStore } from '../../../core/store/typed-store.ts'
import { get, put, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import { readBackup } from '../../../programs/backup/backup-reader.ts'
import { planRestore, restoreNode } from '../../../programs/backup/restore-backup.ts'
import { takeBackup } from '../../../programs/backup/take-backup.ts'
import { verifyBackup } from '../../../programs/backup/verify-backup.ts'
import { openShardedStore } from '../../open-sharded-store.ts'
import { openClusterNode } from '../../open-node.ts'
import type { TakeBackupOptions } from '../../../server/backup/backup-types.ts'

const everything = { key: '', end: null }

async function fill(store: Store, count: number): Promise<void> {
  for (let first = 0; first < count; first += 100) {
    const keys = Array.from({ length: Math.min(100, count - first) }, (_, i) => `k${first + i}`)
    await store.txn({ then: keys.map((key) => putting(key, key)) })
  }
}

async function backUp({ world, open }: ShardedScene, options: Partial<TakeBackupOptions> = {}) {
  const node = await NodeClient.open(world, 'node2:7400')
  const file: Uint8Array[] = []
  const groups = [{ group: 1, node }]
  for await (const parts of takeBackup({ groups, takenAtMs: 0, openSharded: () => open(), ...options }))
    file.push(...parts)
  return file
}

async function* bytesOf(file: readonly Uint8Array[]): AsyncIterable<Uint8Array> {
  yield* file
}

/** On four other nodes, so that no node has every shard. */
async function restore({ cluster, world }: ShardedScene, file: readonly Uint8Array[]) {
  const members = [4, 5, 6, 7].map((id) => ({ id, address: `new${id}:7400` }))
  const backup = await verifyBackup(bytesOf(file), 'file')
  const plan = planRestore(backup, { members })
  for (const { id } of members)
    cluster.simulation.process(`new${id}`, async (world) => {
      const storage = await openNodeStorage(world, `node-${id}`, {
        identity: { clusterId: 'new', nodeId: id },
      })
      await restoreNode(storage, id, plan, () => readBackup(bytesOf(file), 'file'))
      await storage.close()
      await openClusterNode({ world, id, members, clusterId: 'new' })
    })
  const endpoints = members.map(({ address }) => address)
  const place = { endpoints, timeoutMs: 30_000, shards: { name: 's' }, mustExist: true }
  const store = await openShardedStore(world, place)
  return { backup, store, admin: (await store.openShards?.()) as ShardAdmin }
}

async function layoutOf(admin: ShardAdmin) {
  const { settings, shards, transfers } = await admin.describe('s')
  return { settings, transfers, shards: shards.map(({ id, holds, replication }) => [id, holds, replication]) }
}

describe('sharded stores in a backup', () => {
  test('come back with their keys, revisions, leases, settings and boundaries', async () => {
    await withShards({ by: 'range', boundaries: ['k3'], replication: 'chain' }, async (scene) => {
      const { store, admin, settled, world } = scene
      await fill(store, 50)
      const { lease } = await store.grantLease({ ttlMs: 20_000 })
      await store.txn({ then: [{ op: 'put', key: 'leased', value: Uint8Array.of(255), lease }] })
      await admin.split('s', (await settled())[1] as number, { at: 'k7', replication: 'primary-backup' })
      await settled()
      const before = await store.range(everything)
      const restored = await restore(scene, await backUp(scene))
      expect((await restored.store.range(everything)).kvs).toEqual(before.kvs)
      expect(await layoutOf(restored.admin)).toEqual(await layoutOf(admin))
      expect(restored.backup.shards).toMatchObject([{ store: 's', keys: 51, lacking: [] }])

      const { revision } = await restored.store.txn({ then: [putting('new', '')] })
      expect(revision).toBeGreaterThan(before.revision + 1_000_000)
      const [first, second] = (await restored.admin.describe('s')).shards
      await restored.admin.merge('s', first?.id ?? 0, second?.id ?? 0)
      await sleep(world, 30_000)
      expect((await restored.admin.describe('s')).shards).toHaveLength(2)
      expect([await get(restored.store, 'k1'), await get(restored.store, 'leased')]).toEqual([
        'k1',
        undefined,
      ])
    })
  })

  test('never share the bytes of their files with the original', async () => {
    await withShards({ count: 2 }, async (scene) => {
      await put(scene.store, fileIdentityKey, 'old')
      const idle = await backUp(scene)
      await put(scene.store, `${fileUploadsPrefix}elsewhere`, '')
      await expect(restore(scene, await backUp(scene))).rejects.toThrow('store s has files whose contents')
      expect(await get((await restore(scene, idle)).store, fileIdentityKey)).toBeUndefined()
    })
  })

  test('are as they were at one revision, while transactions across shards go on', async () => {
    await withShards({ count: 3 }, async (scene) => {
      const { store, open } = scene
      await fill(store, 2_100)
      let pages = 0
      // `k0` is on the first page, `k999` on the last.
      const changingBetweenPages = async (): Promise<Store> => {
        const reader = await open()
        const range = reader.range.bind(reader)
        reader.range = async (request, options) => {
          await store.txn({ then: ['k0', 'k999'].map((key) => putting(key, `page ${pages}`)) })
          pages += 1
          return await range(request, options)
        }
        return reader
      }
      const restored = await restore(scene, await backUp(scene, { openSharded: changingBetweenPages }))
      expect(pages).toBe(2)
      expect([await get(restored.store, 'k0'), await get(restored.store, 'k999')]).toEqual([
        'page 0',
        'page 0',
      ])
      expect((await restored.store.range({ ...everything, countOnly: true })).count).toBe(2_100)
    })
  })

  test.each([
    ['quorum', false],
    ['multi-primary', true],
  ] as const)(
    'come back with their siblings if replicated by %s (serializable: %s)',
    async (replication, serializable) => {
      await withShards({ replication, count: 2, conflicts: 'keep-siblings' }, async (scene) => {
        const { store, world } = scene
        const empty = await store.siblings?.('a')
        for (const key of ['a', 'b', 'c', 'gone']) await put(store, key, key)
        await store.txn({ then: [putting('a', 'beside')] }, { replaces: empty?.context })
        const gone = await store.siblings?.('gone')
        await store.txn({ then: [{ op: 'delete', key: 'gone' }] }, { replaces: gone?.context })
        await sleep(world, 2_000)
        const before = await store.range(everything)
        const restored = await restore(scene, await backUp(scene, { serializable }))
        expect((await restored.store.range(everything)).kvs).toEqual(before.kvs)
        const typed = new TypedStore(restored.store, textCodec)
        const { values, context } = await typed.siblings('a')
        expect(values).toEqual(['beside', 'a'])
        await typed.put('a', 'merged', { replaces: context })
        await sleep(world, 5_000)
        expect((await typed.siblings('a', { consistency: 'eventual' })).values).toEqual(['merged'])
        const { shards } = await restored.admin.describe('s')
        for (const { copies, keys } of shards)
          expect(copies.map(({ report }) => report?.keys)).toEqual([keys, keys, keys])
      })
    },
  )

  test('give up a transfer that was under way, and lose none of its keys', async () => {
    await withShards({ count: 1 }, async (scene) => {
      const { store, admin, settled, all } = scene
      await fill(store, 40)
      const [shard = 0] = await settled()
      const before = await all()
      await admin.split('s', shard)
      const restored = await restore(
        scene,
        await backUp(scene, { openSharded: () => settled().then(() => scene.open()) }),
      )
      expect(await layoutOf(restored.admin)).toMatchObject({
        transfers: [],
        shards: [[shard, expect.anything(), 'raft']],
      })
      await restored.admin.split('s', shard)
      await sleep(scene.world, 10_000)
      expect((await restored.admin.describe('s')).shards).toHaveLength(2)
      expect((await restored.store.range(everything)).kvs.map(({ key }) => key)).toEqual(Object.keys(before))
    })
  })

  test('are saved from single copies when the quorum is lost, and a shard without a copy is named', async () => {
    await withShards({ by: 'range', boundaries: ['m'], onPartition: 'refuse' }, async (scene) => {
      const { store, cluster, world, settled } = scene
      await put(store, 'a', 'kept')
      await put(store, 'z', 'lost')
      const [kept, lost] = await settled()
      await sleep(world, 1_000)
      for (const id of [1, 3]) cluster.processOf(id).crash()
      await sleep(world, 5_000)
      const node = await NodeClient.open(world, 'node2:7400')
      const nodeOf = async (group: number) => (group === kept ? node : undefined)
      const restored = await restore(scene, await backUp(scene, { serializable: true, nodeOf }))
      expect(restored.backup.shards).toMatchObject([{ keys: 1, lacking: [lost] }])
      expect([await get(restored.store, 'a'), await get(restored.store, 'z')]).toEqual(['kept', undefined])
    })
  })
})
