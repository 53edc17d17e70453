import { expect, test } from 'vitest'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { fileIdentityKey } from '../../core/contracts/file-marks.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { BlobFolder } from '../../blocks/files/adapters/folder/blob-folder.ts'
import { BlockScene, withBlocks } from '../../blocks/files/server/block-cluster.test-support.ts'
import { get, sleep } from '../../cluster/node/growing-cluster.test-support.ts'
import { FileService, type FileServiceOptions } from '../../blocks/files/file-service.ts'
import { replacing } from '../../blocks/files/files.test-support.ts'
import { Migration } from './migration.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'

function filesOf(world: World, store: Store, options: Partial<FileServiceOptions> = {}): FileService {
  const settings = { blockSize: 256, keepDeletedFor: 0, collectEvery: '1s' } as const
  return new FileService({ store, world, keeper: new LeaseKeeper(store, world), ...settings, ...options })
}

const keysOf = async (store: Store, key = '\u0001', end: string | null = null) =>
  (await store.range({ key, end })).kvs.map((kv) => kv.key)
const namesOf = async (blobs: Blobs) => (await blobs.list()).blobs.map(({ key }) => key)

test('moves files and blobs from a cluster to a folder while they are written, and back', () =>
  withBlocks({ nodes: 1 }, async (scene) => {
    const { world } = scene
    const from = scene.cluster.store(world)
    const to = await openLocalStore({ world, directory: 'new' })
    const files = filesOf(world, from)
    const { etag } = await scene.blobs.put('md5', Buffer.from('a'), { md5: true, metadata: { by: 'ada' } })
    for (const key of ['changed', 'deleted']) await scene.put(key, 10)
    const stop = new AbortController()
    const following = (await Migration.begin({ from, to, world })).follow(stop.signal)
    for (let round = 0; round < 12; round++) {
      await files.write(`/${round % 3}`, String(round).repeat(60 * round))
      await sleep(world, 1_000)
    }
    stop.abort()
    await Promise.all([following, files.close(), scene.blobs.delete('deleted')])
    const changed = await scene.put('changed', 10)
    const report = await (await Migration.begin({ from, to, world })).cutOver()

    const moved = new BlockScene(scene.cluster, world, await to.openBlobs())
    expect(await namesOf(moved.blobs)).toEqual(await namesOf(scene.blobs))
    expect(report.blobs?.count).toBe((await namesOf(scene.blobs)).length)
    expect(await moved.read('changed')).toEqual(changed)
    expect(await moved.blobs.head('md5')).toMatchObject({ etag, metadata: { by: 'ada' } })
    expect((await keysOf(to)).filter((key) => /blobs/.test(key))).toEqual([])
    const there = filesOf(world, to)
    expect(await there.readText('/2')).toBe('11'.repeat(660))

    await there.write('/back', 'b'.repeat(300))
    await there.close()
    await scene.put('only here', 10)
    await (await Migration.begin({ from: to, to: from, world, replace: true })).cutOver()
    expect(await filesOf(world, from).check('/', { deep: true })).toMatchObject({ files: 4, problems: [] })
    expect(await scene.read('only here')).toHaveLength(10)
  }))

test('refuses before any change where blobs have no place, are taken, or would be shared', () =>
  withBlocks({ nodes: 1 }, async (scene) => {
    const { world, cluster } = scene
    const from = cluster.store(world)
    const to = await openLocalStore({ world })
    await filesOf(world, from).write('/a', 'a')
    await scene.put('own', 1)
    const bare = new Proxy(replacing<Store>(to, {}), {
      get: (store, name): unknown => (name === 'openBlobs' ? undefined : Reflect.get(store, name)),
    })
    await expect(Migration.begin({ from, to: bare, world })).rejects.toThrow(
      'the new engine does not store blobs',
    )
    await (await to.openBlobs()).put('own', Buffer.from('other'))
    await expect(Migration.begin({ from, to, world })).rejects.toThrow('has a different blob own')
    await cluster.operate(world, 'group.create', { name: 'second' })
    const sibling = cluster.store(world, 'second')
    await expect(Migration.begin({ from, to: sibling, world })).rejects.toThrow('in one cluster')
    expect([await keysOf(to), await keysOf(sibling), await keysOf(from, '\u0001', '/')]).toEqual([[], [], []])
    expect(await namesOf(await to.openBlobs())).toEqual(['own'])
  }))

test('files whose bytes lie elsewhere move only when the user says so', () =>
  withBlocks({ nodes: 1 }, async ({ world }) => {
    const [from, to, other] = [
      await openLocalStore({ world }),
      await openLocalStore({ world }),
      await openLocalStore({ world }),
    ]
    const folder = await BlobFolder.open(world)
    const elsewhere = { openBlobs: () => folder.openBlobs(), collectEvery: '1h' } as const
    const files = filesOf(world, from, elsewhere)
    await files.collect()
    await (await Migration.begin({ from, to: other, world })).cutOver()
    expect(await get(other, fileIdentityKey)).toBeUndefined()
    await files.write('/a', 'a')
    await files.close()
    await expect(Migration.begin({ from, to, world })).rejects.toThrow('--without-blobs')
    await (await Migration.begin({ from, to, world, withoutBlobs: true })).cutOver()
    expect(await filesOf(world, to, elsewhere).readText('/a')).toBe('a')
  }))
