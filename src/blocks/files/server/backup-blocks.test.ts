import { expect, test } from 'vitest'
import type { Blobs } from '../../../core/contracts/blobs.ts'
import { fileIdentityKey } from '../../../core/contracts/file-marks.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import { FileService, type FileServiceOptions } from '../file-service.ts'
import { openNodeStorage } from '../../../cluster/storage/node-storage.ts'
import { BlobFolder } from '../adapters/folder/blob-folder.ts'
import { AbandonedWrites } from './abandoned-writes.ts'
import { BlockCatalog } from './block-catalog.ts'
import { blockBytes, BlockScene, withBlocks } from './block-cluster.test-support.ts'
import type { BlockRecord } from './block-record.ts'
import type { ClusterNode } from '../../../cluster/node/cluster-node.ts'
import { get, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import { SystemStore } from '../../../cluster/node/system-store.ts'
import { readBackup } from '../../../programs/backup/backup-reader.ts'
import { planRestore, restoreNode, restoreFiles } from '../../../programs/backup/restore-backup.ts'
import { takeBackup } from '../../../programs/backup/take-backup.ts'
import { verifyBackup } from '../../../programs/backup/verify-backup.ts'
import { openClusterNode } from '../../open-node.ts'
import { openClusterStore } from '../../open-stores.ts'
import type { RestorePlanOptions, TakeBackupOptions } from '../../../server/backup/backup-types.ts'

type Backup = () => AsyncIterable<Uint8Array>

function filesOf(world: World, store: Store, options: Partial<FileServiceOptions> = {}): FileService {
  const settings = { blockSize: 100_000, keepDeletedFor: 0, collectEvery: '1h' } as const
  return new FileService({ store, world, keeper: new LeaseKeeper(store, world), ...settings, ...options })
}

/** `meanwhile` runs when the store has been read, and none of its blocks. */
async function backUp(
  { world }: BlockScene,
  options: Partial<TakeBackupOptions> = {},
  meanwhile?: () => Promise<void>,
): Promise<Backup> {
  const client = await NodeClient.open(world, 'node2:7400', { timeoutMs: 30_000 })
  const operate: NodeClient['operate'] = async (name, argument) => {
    if (name === 'backup.blocks') await meanwhile?.()
    return await client.operate(name, argument)
  }
  const file: Uint8Array[] = []
  for await (const parts of takeBackup({
    groups: [{ group: 1, node: { operate } }],
    takenAtMs: 0,
    ...options,
  }))
    file.push(...parts)
  return async function* () {
    yield* file
  }
}

async function restore(
  old: BlockScene,
  backup: Backup,
  size: number,
  options: Partial<RestorePlanOptions> = {},
) {
  const members = Array.from({ length: size }, (_, i) => ({ id: i + 1, address: `new${i + 1}:7400` }))
  const plan = planRestore(await verifyBackup(backup(), 'file'), { members, ...options })
  const readAgain = () => readBackup(backup(), 'file')
  for (const { id } of members)
    old.cluster.simulation.process(`new${id}`, async (world) => {
      const storage = await openNodeStorage(world, `node-${id}`, {
        identity: { clusterId: 'new', nodeId: id },
      })
      await restoreFiles(world, `node-${id}`, id, plan, readAgain)
      await restoreNode(storage, id, plan, readAgain)
      await storage.close()
      await openClusterNode({ world, id, members, clusterId: 'new' })
    })
  await sleep(old.world, 3_000)
  const store = openClusterStore(old.world, { endpoints: members.map(({ address }) => address) })
  return { store, scene: new BlockScene(old.cluster, old.world, await store.openBlobs()) }
}

test('a backup holds the bytes of its revision, though they are deleted before it reads them', () =>
  withBlocks({ nodes: 3, blockBytes: 2 * 1024 ** 2 }, async (old) => {
    const { world } = old
    const files = filesOf(world, old.cluster.store(world))
    const large = Buffer.from(world.random.bytes(250_000))
    const own = await old.put('own', 1024 ** 2 + 70_000)
    await Promise.all([
      files.write('/large', large),
      files.write('/a', 'kept'),
      files.write('/b', 'b'.repeat(99)),
    ])
    const before = old.files
    const backup = await backUp(old, {}, async () => {
      await Promise.all([files.write('/large', 'new'), files.remove('/b'), old.blobs.delete('own')])
      await files.collect()
      await sleep(world, 10_000)
    })
    await sleep(world, 8_000)
    expect(old.files.filter((file) => before.includes(file))).toEqual([])

    const { store, scene } = await restore(old, backup, 4)
    const restored = filesOf(world, store)
    expect(large.equals(await restored.read('/large'))).toBe(true)
    expect([await restored.readText('/a'), await restored.readText('/b')]).toEqual(['kept', 'b'.repeat(99)])
    expect(own.equals(await scene.read('own'))).toBe(true)
    expect(await scene.admin.status()).toMatchObject({ degraded: 0, unreadable: 0 })
    expect((await scene.admin.scrub()).map(({ checked }) => checked?.damaged)).toEqual([0, 0, 0, 0])
    expect((await store.range({ key: '/althing/blobs/holds/', end: '/althing/blobs/holds0' })).count).toBe(0)
  }))

test('coded blocks are saved with three nodes down, and restored on one node', () =>
  withBlocks({ nodes: 9, coldAfterMs: 1_000, deadAfterMs: 600_000 }, async (old) => {
    const bytes = await old.put('cold', blockBytes)
    await old.until(() => old.records[0]?.pieces.length === 9)
    expect((await old.blobs.locate?.('cold'))?.map(({ hosts }) => hosts.length)).toEqual([1, 1])
    const data = (old.records[0] as BlockRecord).pieces.filter(
      ({ node }) => node !== 2 && node !== old.cluster.leader?.id,
    )
    await old.crash(...data.slice(0, 3).map(({ node }) => node))
    const { scene } = await restore(old, await backUp(old), 1)
    expect(bytes.equals(await scene.read('cold'))).toBe(true)
  }))

test('a lost block fails a backup; without a quorum what is left is saved', () =>
  withBlocks({ nodes: 3 }, async (old) => {
    await old.put('lost', 10)
    const record = old.records[0] as BlockRecord
    for (const piece of record.pieces) old.flip(record, piece, 6)
    const kept = await old.put('kept', 10)
    await expect(backUp(old)).rejects.toThrow(/block .* cannot be read.*--serializable/)
    await old.crash(1, 3)
    const backup = await backUp(old, { serializable: true })
    expect((await verifyBackup(backup(), 'file')).blocks?.saved).toEqual({ blocks: 2, bytes: 10, lacking: 1 })
    const { scene } = await restore(old, backup, 1)
    expect(await scene.read('kept')).toEqual(kept)
    await expect(scene.read('lost')).rejects.toMatchObject({ code: 'corrupt' })
  }))

test('a copy never shares the bytes of files with its original unless the user says so', () =>
  withBlocks({ nodes: 3 }, async (old) => {
    const { world } = old
    const folder = await BlobFolder.open(world)
    const openBlobs = (): Promise<Blobs> => folder.openBlobs()
    const files = filesOf(world, old.cluster.store(world), { openBlobs })
    await files.collect()
    const members = [{ id: 1, address: 'new1:7400' }]
    const [idle] = planRestore(await verifyBackup((await backUp(old))(), 'file'), { members }).groups
    expect(await get(old.cluster.store(world), fileIdentityKey)).toBeDefined()
    expect(idle?.state.keys.current.get(fileIdentityKey)).toBeUndefined()

    await files.write('/a', 'elsewhere')
    await old.put('own', 10)
    const backup = await backUp(old, { withoutBlobs: true })
    await expect(restore(old, backup, 1)).rejects.toThrow('--blobs-elsewhere')
    const { store, scene } = await restore(old, backup, 1, { blobsElsewhere: true })
    expect(await filesOf(world, store, { openBlobs }).readText('/a')).toBe('elsewhere')
    expect((await scene.blobs.list()).blobs).toEqual([])
  }))

test('the hold of a backup whose node has died ends after an hour', () =>
  withBlocks({ nodes: 1 }, async (old) => {
    await old.put('a', 10)
    await old.cluster.operate(old.world, 'backup.begin', {})
    await old.crash(1)
    await old.start(1)
    await old.blobs.delete('a')
    const { host } = old.cluster.leader as ClusterNode
    let nowMs = 0
    const abandoned = new AbandonedWrites({
      ...old.world.clock,
      monotonicMs: () => nowMs,
      wallMs: () => nowMs,
    })
    const filesAt = async (atMs: number): Promise<number> => {
      nowMs = atMs
      await abandoned.end(new BlockCatalog(host), new SystemStore(host))
      await sleep(old.world, 7_000)
      return old.files.length
    }
    expect([await filesAt(0), await filesAt(3_599_000), await filesAt(3_600_000)]).toEqual([1, 1, 0])
  }))
