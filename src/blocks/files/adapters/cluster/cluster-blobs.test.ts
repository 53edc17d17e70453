import { describe, expect, test } from 'vitest'
import { overriding } from '../../../../core/block/test-bed.test-support.ts'
import { EndpointPool } from '../../../../cluster/client/endpoint-pool.ts'
import { eventually, sleep } from '../../../../cluster/node/growing-cluster.test-support.ts'
import { blockBytes, withBlocks } from '../../server/block-cluster.test-support.ts'
import { BlockLink } from './block-link.ts'
import type { BlockRecord, Piece } from '../../server/block-record.ts'
import { ClusterBlobs } from './cluster-blobs.ts'

const zonesOf = ({ pieces }: BlockRecord) => pieces.map(({ node }) => node % 3)

describe('a write', () => {
  test('puts the second and third copy in another zone than the first, and any range reads back', () =>
    withBlocks({ nodes: 6 }, async (scene) => {
      const bytes = await scene.put('a', 5 * blockBytes + 7)
      expect(scene.records).toHaveLength(6)
      for (const [first, second, third] of scene.records.map(zonesOf))
        expect([first === second, second === third]).toEqual([false, true])
      for (const [offset, length] of [
        [0, 1e9],
        [1, 65_535],
        [blockBytes - 1, 2],
        [5 * blockBytes, 9],
        [1e9, 1],
      ] as const)
        expect(
          (await scene.read('a', { offset, length })).equals(bytes.subarray(offset, offset + length)),
        ).toBe(true)
    }))

  test('goes on with other nodes when one of its pipeline dies, and survives a loss of power everywhere', () =>
    withBlocks({ nodes: 4, blockBytes: 4 * 1024 * 1024 }, async (scene) => {
      const bytes = Buffer.alloc(3_000_000, 'bytes of a blob')
      let victim = 0
      await scene.blobs.put(
        'a',
        (async function* () {
          yield bytes.subarray(0, 2_500_000)
          await sleep(scene.world, 100)
          victim = Number(/node-(\d)/.exec(scene.files[0] ?? '')?.[1])
          await scene.crash(victim)
          yield bytes.subarray(2_500_000)
        })(),
      )
      const others = [1, 2, 3, 4].filter((node) => node !== victim)
      expect(scene.records[0]?.pieces.map(({ node }) => node).sort()).toEqual(others)
      await scene.crash(...others)
      await scene.start(1, 2, 3, 4)
      expect((await scene.read('a')).equals(bytes)).toBe(true)
    }))

  test('passes a full disk over, is refused with fewer than two that have room, and gets its third copy later', () =>
    withBlocks({ nodes: 3 }, async (scene) => {
      const fill = (node: number, capacityBytes: number) =>
        (scene.diskOf(node).conditions.capacityBytes = capacityBytes)
      await scene.admin.configure({ blockBytes: 64 * 1024 * 1024 })
      fill(1, 450e6)
      await scene.put('a', 10)
      expect(await scene.admin.status()).toMatchObject({ degraded: 1, storedBytes: 20 })
      fill(2, 450e6)
      await expect(scene.put('b', 10)).rejects.toMatchObject({ code: 'no-space', outcome: 'none' })
      for (const node of [1, 2]) fill(node, Number.POSITIVE_INFINITY)
      expect(await scene.whenWhole()).toMatchObject({ blocks: 1, storedBytes: 30 })
    }))

  test('under a token that has been passed is refused by the nodes, and by its commit', () =>
    withBlocks({ nodes: 3 }, async (scene) => {
      const { blobs } = scene
      const paused = (token: number, last: Uint8Array) =>
        blobs.put(
          'a',
          (async function* () {
            await blobs.raiseFence?.({ name: 'file', token: token + 1 })
            await sleep(scene.world, 100)
            yield last
          })(),
          { fence: { name: 'file', token } },
        )
      await expect(paused(1, new Uint8Array(9))).rejects.toMatchObject({
        code: 'stale-token',
        details: { node: expect.any(Number) },
      })
      await expect(paused(2, new Uint8Array(0))).rejects.toMatchObject({
        code: 'stale-token',
        outcome: 'none',
      })
      expect([await blobs.head('a'), ...scene.files]).toEqual([undefined])
      await blobs.put('a', new Uint8Array(9), { fence: { name: 'file', token: 3 } })
    }))

  test('keeps its files however long it waits within the hour, and leaves none when it is abandoned or deleted', () =>
    withBlocks({ nodes: 1 }, async (scene) => {
      const stalled = (key: string, until: Promise<unknown>) =>
        scene.blobs.put(
          key,
          (async function* () {
            yield new Uint8Array(blockBytes + 1)
            await until
          })(),
        )
      const never = Promise.withResolvers<void>()
      const abandoned = stalled('abandoned', never.promise)
      await stalled('slow', sleep(scene.world, 60_000))
      await sleep(scene.world, 3_400_000)
      // As an open console does.
      for (let i = 0; i < 150; i++) await scene.admin.status().then(() => sleep(scene.world, 2_000))
      never.resolve()
      await expect(abandoned).rejects.toMatchObject({ code: 'timeout', outcome: 'none' })
      expect(await scene.read('slow')).toHaveLength(blockBytes + 1)
      await scene.blobs.delete('slow')
      await eventually(scene.world, 'no file is left', () => scene.files.length === 0)
    }))
})

test('a block stays on its nodes while its writer is slow to list it', () =>
  withBlocks({ nodes: 1 }, async (scene) => {
    const { cluster, world } = scene
    const store = cluster.store(world)
    const slow = overriding(store, { txn: (...call) => sleep(world, 10_000).then(() => store.txn(...call)) })
    const link = new BlockLink(world, new EndpointPool({ world, endpoints: store.addresses, clusterId: '' }))
    await new ClusterBlobs(world, slow, link).put('a', new Uint8Array(9))
    expect(await scene.read('a')).toHaveLength(9)
  }))

describe('a flipped bit', () => {
  test('never reaches a reader, also where every copy has one, and is repaired', () =>
    withBlocks({ nodes: 3, blockBytes: 3 * 65_536 }, async (scene) => {
      const bytes = await scene.put('a', 3 * 65_536)
      const [record] = scene.records as [BlockRecord]
      for (const [i, piece] of record.pieces.entries()) scene.flip(record, piece, i * 65_540 + 99)
      expect((await scene.read('a')).equals(bytes)).toBe(true)
      await eventually(
        scene.world,
        'new copies',
        () => scene.records[0]?.pieces.every(({ generation }) => generation > 0) === true,
      )
      expect((await scene.admin.scrub()).map(({ checked }) => checked?.damaged)).toEqual([0, 0, 0])
    }))

  test('in the same chunk of every copy fails the read, and names the blob', () =>
    withBlocks({ nodes: 3 }, async (scene) => {
      const bytes = await scene.put('a', blockBytes)
      const [record] = scene.records as [BlockRecord]
      for (const piece of record.pieces) scene.flip(record, piece, 99)
      await expect(scene.read('a')).rejects.toMatchObject({ code: 'corrupt' })
      expect(await scene.until(({ unreadable }) => unreadable === 1)).toMatchObject({ unreadableKeys: ['a'] })
      await sleep(scene.world, 20_000)
      expect((await scene.read('a', { offset: 65_536 })).equals(bytes.subarray(65_536))).toBe(true)
    }))

  test('that nobody reads is found by the scrubber, as is a file that is gone', () =>
    withBlocks({ nodes: 3, scrubEveryMs: 5_000 }, async (scene) => {
      await scene.put('a', 100)
      const [record] = scene.records as [BlockRecord]
      const [flipped, gone] = record.pieces as [Piece, Piece]
      scene.flip(record, flipped, 50)
      scene
        .diskOf(gone.node)
        .names.remove(scene.files.find((path) => path.startsWith(`node-${gone.node}/`)) as string)
      await eventually(
        scene.world,
        'two new copies',
        () => scene.records[0]?.pieces.filter(({ generation }) => generation > 0).length === 2,
      )
      await scene.whenWhole()
    }))
})

describe('copies', () => {
  test('of a dead node come back by themselves, no sooner and no faster than is set', () =>
    withBlocks({ nodes: 4, repairBytesPerSecond: blockBytes / 2 }, async (scene) => {
      const bytes = await scene.put('a', 12 * blockBytes)
      const onVictim = () =>
        scene.records.filter(({ pieces }) => pieces.some(({ node }) => node === 4)).length
      await scene.whenWhole()
      const lost = onVictim()
      await scene.crash(4)
      await sleep(scene.world, 3_000)
      await eventually(scene.world, 'a leader', () => scene.cluster.leader !== undefined)
      expect(onVictim()).toBe(lost)
      await scene.until(({ nodes }) => nodes[3]?.state === 'dead')
      const startMs = scene.world.clock.monotonicMs()
      await scene.whenWhole()
      expect(scene.world.clock.monotonicMs() - startMs).toBeGreaterThan((lost - 2) * 2_000)
      expect([lost > 5, onVictim()]).toEqual([true, 0])
      expect((await scene.read('a')).equals(bytes)).toBe(true)
    }))

  test('spread to new nodes, and leave before their node does, even where there is only one of each', () =>
    withBlocks({ nodes: 3, replicas: 1 }, async (scene) => {
      const { cluster, world } = scene
      const bytes = await scene.put('a', 20 * blockBytes)
      for (let n = 0; n < 2; n++) await cluster.addVoter(world)
      const { nodes } = await scene.until(
        ({ nodes, pending }) => pending === 0 && nodes.every(({ pieces }) => pieces > 0),
      )
      expect(nodes.map(({ pieces }) => pieces)).toEqual([4, 4, 4, 4, 4])
      for (const id of [1, 2]) {
        await cluster.operate(world, 'member.remove', { id }, 5)
        await eventually(world, `node ${id} has left`, () => cluster.ends.has(id))
      }
      expect((await scene.read('a')).equals(bytes)).toBe(true)
    }))
})

test('a cold block takes half the room, is read with any three of its nine nodes down, and gets its pieces back', () =>
  withBlocks({ nodes: 12, blockBytes: 12 * 65_536, coldAfterMs: 5_000 }, async (scene) => {
    const bytes = await scene.put('a', 12 * 65_536)
    expect((await scene.admin.status()).storedBytes).toBe(3 * bytes.length)
    expect((await scene.until(({ coded }) => coded === 1)).storedBytes).toBe(1.5 * bytes.length)
    const [record] = scene.records as [BlockRecord]
    expect(zonesOf(record).sort()).toEqual([0, 0, 0, 1, 1, 1, 2, 2, 2])
    await eventually(scene.world, 'the copies are deleted', () => scene.files.length === 9)
    await scene.crash(
      ...record.pieces.filter(({ index }) => [0, 4, 7].includes(index)).map(({ node }) => node),
    )
    expect((await scene.read('a')).equals(bytes)).toBe(true)
    await scene.until(({ degraded }) => degraded === 1)
    await scene.whenWhole()
    // Now only pieces that were rebuilt can give these back.
    for (const piece of record.pieces.filter(({ index }) => [1, 2, 8].includes(index)))
      scene.flip(record, piece, 99)
    expect((await scene.read('a', { offset: 1_000 })).equals(bytes.subarray(1_000))).toBe(true)
  }))
