import { describe, expect, test } from 'vitest'
import { seedsUpTo } from '../../../../../test/levels/level.ts'
import type { Blobs } from '../../../../core/contracts/blobs.ts'
import { type AlthingError, isAlthingError } from '../../../../core/contracts/errors.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { joined, patterned } from '../../../../testing/conformance/blob-scene.ts'
import { failureOf } from '../../../../testing/conformance/refusals.ts'
import type { SimulatedDisk } from '../../../../testing/world/simulated-disk.ts'
import { Simulation } from '../../../../testing/world/simulation.ts'
import { BlobFolder } from './blob-folder.ts'

const place = { directory: 'data/blobs', spaceLowBytes: 100_000 }
const pathsOf = (disk: SimulatedDisk): string[] => disk.names.files().map(([path]) => path)

async function inFolder(
  body: (blobs: Blobs, disk: SimulatedDisk, world: World) => Promise<void>,
): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  const machine = simulation.process('app', async (world) => {
    const folder = await BlobFolder.open(world, place)
    await body(await folder.openBlobs(), machine.disk, world)
    await folder.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 100 * 3_600_000 })
}

const contentOf = (version: number): Buffer =>
  patterned(version % 50 === 0 ? 1_100_000 : (version % 4) * 700, version)

/** The version that a key has, read in full; 0 where there is no blob. */
async function versionOf(blobs: Blobs, key: string): Promise<number> {
  try {
    const { info, body } = await blobs.get(key)
    const version = Number(info.metadata?.['version'])
    expect((await joined(body)).equals(contentOf(version))).toBe(true)
    return version
  } catch (error) {
    if (isAlthingError(error, 'not-found')) return 0
    throw error
  }
}

/** What a program knows of its folder over all its lives. */
class Ledger {
  readonly keys = ['a', 'b', 'c']
  /** The last version that was acknowledged or read, and the one under way. */
  readonly #possible = new Map(this.keys.map((key) => [key, [0]]))
  #token = 1
  versions = 0

  async check(blobs: Blobs): Promise<void> {
    for (const key of this.keys) {
      const version = await versionOf(blobs, key)
      expect(this.#possible.get(key)).toContain(version)
      this.#possible.set(key, [version])
    }
    const listed = (await blobs.list()).blobs.map(({ key }) => key)
    expect(listed).toEqual(this.keys.filter((key) => this.#possible.get(key)?.[0] !== 0))
    if (this.#token === 1) return
    const stale = blobs.put('stale', contentOf(1), { fence: { name: 'f', token: this.#token - 1 } })
    expect((await failureOf(stale))?.code).toBe('stale-token')
  }

  async change(blobs: Blobs, key: string, how: number): Promise<void> {
    const version = how === 0 ? 0 : ++this.versions
    const attributes = { metadata: { version: String(version) } }
    this.#possible.get(key)?.push(version)
    if (how === 0) await blobs.delete(key)
    else if (how < 3) await blobs.put(key, contentOf(version), attributes)
    else {
      const upload = await blobs.beginUpload(key, attributes)
      const halves = [contentOf(version).subarray(0, 500), contentOf(version).subarray(500)]
      const parts = await Promise.all(halves.map((half, i) => blobs.putPart(upload, i + 1, half)))
      await blobs.completeUpload(upload, parts)
    }
    this.#possible.set(key, [version])
  }

  /** A reader that has seen the change under way has made it final. */
  async read(blobs: Blobs, key: string): Promise<void> {
    const possible = this.#possible.get(key) ?? []
    const version = Number((await blobs.head(key))?.metadata?.['version'] ?? 0)
    if (possible[1] === version) possible.fill(version)
  }

  async raise(blobs: Blobs): Promise<void> {
    const token = ++this.versions + 1
    await blobs.raiseFence?.({ name: 'f', token })
    this.#token = token
  }
}

describe('blobs in a folder', () => {
  test.each(seedsUpTo(1, 2))(
    'keep what was acknowledged or read, whole, through crashes at any moment: seed %i',
    async (seed) => {
      const simulation = new Simulation({ seed })
      const random = simulation.random('crashes')
      const ledger = new Ledger()
      let checks = 0
      const machine = simulation.process('app', async (world) => {
        const blobs = await (await BlobFolder.open(world, place)).openBlobs()
        expect(await world.disk.list('data/blobs/tmp')).toEqual([])
        expect(await world.disk.list('data/blobs/parts')).toEqual(await world.disk.list('data/blobs/uploads'))
        await ledger.check(blobs)
        for (const upload of await blobs.listUploads()) await blobs.abortUpload(upload)
        checks++
        const forever = async (step: () => Promise<void>): Promise<void> => {
          for (;;) await step()
        }
        // Alone, a writer cannot profit from the syncs of others.
        const keys = ledger.keys.slice(0, random.pick([1, 1, 3]))
        await Promise.all([
          ...keys.map((key) => forever(() => ledger.change(blobs, key, random.integer(0, 3)))),
          forever(() => ledger.read(blobs, 'a')),
          forever(() => ledger.raise(blobs)),
        ])
      })
      for (let life = 0; life < 80; life++) {
        await simulation.runUntil(simulation.nowMs + random.float() * 12)
        machine.disk.conditions.crashRule = random.pick(['lost', 'lost', 'kept', 'torn'] as const)
        machine.restart(random.chance(0.7) ? 'power' : 'kill')
      }
      expect(checks).toBeGreaterThan(20)
      expect(ledger.versions).toBeGreaterThan(100)
    },
  )

  test('never give a flipped bit to a reader, and lose nothing to one in a description', () =>
    inFolder(async (blobs, disk) => {
      const bytes = patterned(65_536 + 40)
      const info = await blobs.put('a', bytes, { metadata: { a: 'b' } })
      const [path, { size }] = disk.names.files()[0] ?? ['', { size: 0 }]
      const end = (size - bytes.byteLength - 8) / 2
      for (let at = 0; at < size; at += at > end + 8 && at < size - end - 160 ? 97 : 1) {
        disk.flipBit(path, at, at % 8)
        const { info: found, body } = await blobs.get('a')
        const read = await joined(body).then(
          (all) => all.equals(bytes),
          (error: AlthingError) => error.code,
        )
        expect([at, found, read]).toEqual([at, info, at < end || at >= size - end ? true : 'corrupt'])
        disk.flipBit(path, at, at % 8)
      }
    }))

  test('name a file that is damaged at both ends, and let it be replaced', () =>
    inFolder(async (blobs, disk) => {
      await blobs.put('a', patterned(10))
      const [path, { size }] = disk.names.files()[0] ?? ['', { size: 0 }]
      for (const at of [20, size - 20]) disk.flipBit(path, at, 0)
      for (const read of [() => blobs.head('a'), () => blobs.list()])
        await expect(read()).rejects.toMatchObject({ code: 'corrupt', details: { path } })
      await blobs.put('a', patterned(5))
      expect((await blobs.list()).blobs).toMatchObject([{ key: 'a', size: 5 }])
    }))

  test('do not join a damaged part into a blob', () =>
    inFolder(async (blobs, disk) => {
      const upload = await blobs.beginUpload('a')
      const part = await blobs.putPart(upload, 1, patterned(5_000))
      disk.flipBit(`data/blobs/parts/${upload.id}/1`, 2_000, 3)
      await expect(blobs.completeUpload(upload, [part])).rejects.toMatchObject({
        code: 'corrupt',
        outcome: 'none',
      })
      expect(await blobs.head('a')).toBeUndefined()
    }))

  test('refuse writes before the disk is full, and when it is, and go on after a delete', () =>
    inFolder(async (blobs, disk) => {
      const refusal = { code: 'no-space', outcome: 'none' }
      disk.conditions.capacityBytes = 400_000
      await blobs.put('a', patterned(200_000))
      await expect(blobs.put('b', patterned(150_000))).rejects.toMatchObject(refusal)
      disk.conditions.isFull = true
      await expect(blobs.put('b', patterned(1))).rejects.toMatchObject(refusal)
      await blobs.delete('a')
      disk.conditions.isFull = false
      await blobs.put('b', patterned(150_000))
      expect(pathsOf(disk)).toHaveLength(1)
    }))

  test('say whether a write may have happened when the disk fails or hangs', () =>
    inFolder(async (blobs, disk) => {
      const { etag } = await blobs.put('a', patterned(1))
      const put = (): Promise<unknown> => blobs.put('a', patterned(2), { timeoutMs: 1_000 })
      for (const operation of ['write', 'sync'] as const) {
        disk.failNext(operation)
        await expect(put()).rejects.toMatchObject({ code: 'disk-failed', outcome: 'none' })
      }
      disk.conditions.slowness = 1e6
      await expect(put()).rejects.toMatchObject({ code: 'timeout', outcome: 'none' })
      disk.heal()
      expect((await blobs.head('a'))?.etag).toBe(etag)
      disk.failNext('sync', 1, () => {}, 1)
      await expect(put()).rejects.toMatchObject({ code: 'disk-failed', outcome: 'unknown' })
      expect(pathsOf(disk)).toHaveLength(1)
    }))

  test('give a slow writer and a slow reader any time', () =>
    inFolder(async (blobs, _, world) => {
      const slow = async function* (): AsyncGenerator<Uint8Array> {
        for (let i = 0; i < 2; i++) yield await pause(world, 60_000).then(() => patterned(70_000))
      }
      await blobs.put('a', slow())
      let size = 0
      for await (const chunk of (await blobs.get('a')).body)
        size += await pause(world, 60_000).then(() => chunk.byteLength)
      expect(size).toBe(140_000)
    }))

  test('keep a fence for a day, and then remove its file', () =>
    inFolder(async (blobs, disk, world) => {
      const put = (): Promise<unknown> => blobs.put('a', patterned(1), { fence: { name: 'old', token: 1 } })
      await blobs.raiseFence?.({ name: 'old', token: 2 })
      await pause(world, 23.9 * 3_600_000)
      await expect(put()).rejects.toMatchObject({ code: 'stale-token' })
      await pause(world, 0.2 * 3_600_000)
      await put()
      await blobs.raiseFence?.({ name: 'new', token: 2 })
      await pause(world, 1_000)
      expect(pathsOf(disk).filter((path) => path.includes('fences'))).toHaveLength(1)
    }))
})
