import { expect, test } from 'vitest'
import { FileService } from '../file-service.ts'
import { blockBytes, withBlocks } from './block-cluster.test-support.ts'
import type { BlockRecord } from './block-record.ts'

test('a quick check of files names those whose blocks the cluster knows to be damaged or away', () =>
  withBlocks({ nodes: 3, replicas: 1, deadAfterMs: 600_000 }, async (scene) => {
    const store = scene.cluster.store(scene.world)
    const files = new FileService({ store, world: scene.world, blockSize: blockBytes })
    const named = async () => (await files.check()).problems.map(({ path, problem }) => `${path} ${problem}`)
    await files.write('/a', new Uint8Array(blockBytes))
    await files.write('/b', new Uint8Array(blockBytes - 1))
    const [record, other] = scene.records.toSorted((a, b) => b.size - a.size) as [BlockRecord, BlockRecord]
    for (const piece of record.pieces) scene.flip(record, piece, 99)
    expect(await named()).toEqual([])
    await scene.admin.scrub()
    await scene.until(({ unreadable }) => unreadable === 1)
    expect(await named()).toEqual([expect.stringMatching(/^\/a block .* cannot be read/)])
    await scene.crash(other.pieces[0]?.node as number)
    await scene.until(({ unreadable }) => unreadable === 2)
    expect(await named()).toContainEqual(expect.stringMatching(/^\/b it cannot be read now/))
    await files.close()
    await store.close()
  }))
