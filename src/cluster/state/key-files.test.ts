// One differential test for the ordered map: the tree in memory against layers over each engine.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { effort, seedsUpTo } from '../../../test/levels/level.ts'
import { BTree } from '../../core/base/btree.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { Disk, StorageEngine } from '../../core/contracts/world.ts'
import { hashOf } from '../../core/model/changed-keys.ts'
import { LayeredVersions } from '../../core/model/layered-versions.ts'
import type { VersionMap } from '../../core/model/version-map.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { SimulatedEngine } from '../../testing/world/simulated-engine.ts'
import { NodeDisk } from '../../world/disk.ts'
import { MemoryFiles } from '../snapshots/memory-files.ts'
import { KeyFiles } from './key-files.ts'

const folder = mkdtempSync(join(tmpdir(), 'althing-keys-'))
afterAll(() => rmSync(folder, { recursive: true }))

class MemoryEngines extends MemoryFiles {
  readonly engines: StorageEngine[] = []
  /** Of both engines. */
  readonly records = new Map<string, Uint8Array>()
  reads = 0
  writesLeft = Number.POSITIVE_INFINITY

  async openEngine(directory: string): Promise<StorageEngine> {
    const engine = await SimulatedEngine.open(this, directory)
    const view = engine.view.bind(engine)
    engine.view = () => {
      const records = view()
      return { ...records, get: (key) => (this.reads++, records.get(key)) }
    }
    const write = engine.write.bind(engine)
    engine.write = async (records) => {
      if (this.writesLeft-- <= 0) throw new Error('cut short')
      await write(records)
      for (const [name, record] of records) {
        if (record === undefined) this.records.delete(name)
        else this.records.set(name, record)
      }
    }
    this.engines.push(engine)
    return engine
  }
}

const openFiles = (
  disk: Disk,
  isNew: boolean,
  damaged = (): void => {},
  cacheBytes = 16 * 1024,
): Promise<KeyFiles> => KeyFiles.open({ disk, directory: 'group', number: 1, cacheBytes, damaged }, isNew)

const versionOf = (key: string, value: Uint8Array, modRevision = 1): KeyValue => ({
  key,
  value,
  createRevision: 1,
  modRevision,
  version: modRevision,
  lease: modRevision % 3,
})

const text = (kv: KeyValue | undefined): string | undefined =>
  kv &&
  JSON.stringify([
    kv.key,
    Buffer.from(kv.value).toString('hex'),
    kv.createRevision,
    kv.modRevision,
    kv.version,
    kv.lease,
  ])

function listed(
  map: VersionMap,
  from: string,
  end: string | null,
  limit: number,
  isDescending: boolean,
): string {
  const found: unknown[] = []
  map[isDescending ? 'scanBackwards' : 'scan'](from, end, (kv) => found.push(text(kv)) < limit)
  return found.join()
}

/** Keys that are prefixes of each other, hold every kind of byte, and reach the longest length. */
const tails = ['', '', '', '\u0000', '\u00ff', '\u00e9'.repeat(70), '\u00ff'.repeat(4_090)]

class Twins {
  readonly tree: VersionMap = new BTree<string, KeyValue>()
  layered: LayeredVersions
  readonly #random: SeededRandom
  #revision = 1

  constructor(random: SeededRandom, files: KeyFiles) {
    this.#random = random
    this.layered = new LayeredVersions({ versions: files.stored })
  }

  change(): void {
    const random = this.#random
    const first = random.integer(0, 2_000)
    const count = random.pick([1, 1, 5, 300])
    if (random.chance(0.35)) {
      const keys: string[] = []
      this.tree.scan(this.#key(first), null, (_, key) => keys.push(key) < count)
      for (const key of [...keys, this.#key()])
        expect(text(this.layered.delete(key))).toBe(text(this.tree.delete(key)))
      return
    }
    for (let i = 0; i < count; i++) {
      const kv = versionOf(this.#key(first + i), random.bytes(random.pick([0, 3, 40])), ++this.#revision)
      expect(text(this.layered.set(kv.key, kv))).toBe(text(this.tree.set(kv.key, kv)))
    }
  }

  compare(found: VersionMap = this.layered, expected = this.tree): void {
    const random = this.#random
    const [from, end] = [
      random.pick(['', this.#key(), this.#key()]),
      random.pick([null, this.#key(), this.#key()]),
    ]
    const range = [from, end, random.pick([1, 9, 200]), random.chance(0.5)] as const
    expect([found.size, found.count(from, end), text(found.get(from)), listed(found, ...range)]).toEqual([
      expected.size,
      expected.count(from, end),
      text(expected.get(from)),
      listed(expected, ...range),
    ])
  }

  work(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.change()
      this.compare()
    }
  }

  /** Changes and flushes go on while the keys are read. */
  async prefetch(): Promise<void> {
    const keys = Array.from({ length: 20 }, () => this.#key())
    await this.layered.prefetch(keys)
    for (const key of keys) expect(text(this.layered.get(key))).toBe(text(this.tree.get(key)))
  }

  #key(number = this.#random.integer(0, 2_300)): string {
    return (
      String(number).padStart(4, '0') +
      this.#random.pick(this.#random.chance(0.1) ? tails : tails.slice(0, 5))
    )
  }
}

describe.each([
  ['the simulated engine', (): Disk => new MemoryEngines()],
  ['LevelDB', (): Disk => new NodeDisk(mkdtempSync(join(folder, 'disk-')))],
])('layers over %s', (_, newDisk) => {
  test.each(seedsUpTo(1, 40))('equal a tree in memory, seed %i', async (seed) => {
    const random = new SeededRandom(seed)
    const disk = newDisk()
    let files = await openFiles(disk, true)
    const twins = new Twins(random, files)
    for (let round = 0; round < 8; round++) {
      twins.work(random.pick([1, 12, 25]))
      const frozen = [twins.layered.clone(), twins.tree.clone()] as const
      let sealed = twins.layered.seal()
      if (random.chance(0.3)) {
        twins.work(4)
        twins.layered.unseal(sealed)
        sealed = twins.layered.seal()
      }
      const flushing = files.flush(sealed)
      const prefetching = twins.prefetch()
      twins.work(6)
      await Promise.all([flushing, prefetching])
      twins.work(2)
      await files.flush(twins.layered.seal())
      for (let i = 0; i < 5; i++) twins.compare(...frozen)
      if (random.chance(0.7)) continue
      await files.close()
      files = await openFiles(disk, false)
      twins.layered = new LayeredVersions({ versions: files.stored })
    }
    expect([...twins.layered.values()].map(text).join()).toBe([...twins.tree.values()].map(text).join())
    await files.close()
  })
})

describe('keys on disk', () => {
  const keyOf = (i: number): string => `key-${String(i).padStart(5, '0')}`

  async function filled(count: number, damaged?: () => void) {
    const disk = new MemoryEngines()
    const files = await openFiles(disk, true, damaged, 256 * 1024)
    const layered = new LayeredVersions({ versions: files.stored })
    for (let i = 0; i < count; i++) layered.set(keyOf(i), versionOf(keyOf(i), Buffer.from('first')))
    await files.flush(layered.seal())
    return { disk, files, layered }
  }

  test('a scan of all keys leaves the cached ones in the cache', async () => {
    const { disk, layered } = await filled(2_000)
    layered.get(keyOf(3))
    expect([...layered.values()]).toHaveLength(2_000)
    disk.reads = 0
    expect([layered.get(keyOf(3))?.key, disk.reads]).toEqual([keyOf(3), 0])
  })

  test('keys that are read once stay out of the cache, unless they are prefetched', async () => {
    const { disk, files } = await filled(2_000)
    const { stored } = files
    const readOnce = (from: number): void => {
      for (let i = from; i < from + 500; i++) stored.get(keyOf(i))
    }
    stored.get(keyOf(1))
    readOnce(500)
    stored.get(keyOf(1))
    stored.get(keyOf(2))
    await stored.prefetch([keyOf(2)])
    readOnce(1_000)
    disk.reads = 0
    expect([stored.get(keyOf(1))?.key, stored.get(keyOf(2))?.key, disk.reads]).toEqual([
      keyOf(1),
      keyOf(2),
      0,
    ])
  })

  test('the head of a range is found without a walk through the keys deleted before it', async () => {
    const { disk, layered } = await filled(20_000)
    for (let i = 0; i < 19_000; i++) layered.delete(keyOf(i))
    disk.reads = 0
    expect(layered.keys('', null, 1, false)).toEqual([keyOf(19_000)])
    expect(layered.count('', keyOf(19_500))).toBe(500)
    expect(disk.reads).toBeLessThan(30)
  })

  test('an update takes about one read, its flush included, and an absent key hardly any', async () => {
    const { disk, files, layered } = await filled(10_000)
    disk.reads = 0
    for (let i = 0; i < 10_000; i += 10) layered.get(`${keyOf(i)}+`)
    expect(disk.reads).toBeLessThan(60)
    disk.reads = 0
    for (let i = 0; i < 10_000; i += 10) layered.set(keyOf(i), versionOf(keyOf(i), Buffer.from('second')))
    await files.flush(layered.seal())
    expect(disk.reads).toBeLessThan(1_100)
  })

  test('keys that were prefetched take no read on the loop, also right after a start', async () => {
    const { disk, files } = await filled(10_000)
    await files.close()
    const { stored } = await openFiles(disk, false, undefined, 64 * 1024 * 1024)
    const keys = Array.from({ length: 500 }, (_, i) => keyOf(20 * i))
    disk.reads = 0
    await stored.prefetch(keys)
    expect(keys.map((key) => text(stored.get(key)))).toEqual(
      keys.map((key) => text(versionOf(key, Buffer.from('first')))),
    )
    expect(disk.reads).toBe(0)
  })

  test('no record is left of a store that was emptied', async () => {
    const { disk, files, layered } = await filled(5_000)
    for (let i = 0; i < 5_000; i++) layered.delete(keyOf(i))
    for (let i = 0; i < 2; i++) await files.flush(layered.seal())
    expect([...disk.records.keys()].filter((name) => name.startsWith('w'))).toEqual([])
  })

  test('large values that die among small ones that live are freed', async () => {
    const { disk, files, layered } = await filled(0)
    for (let round = 0; round < 30; round++) {
      for (let i = 0; i < 20; i++)
        layered.set(`${round}/${i}`, versionOf(`${round}/${i}`, Buffer.from('small')))
      layered.set('large', versionOf('large', Buffer.alloc(100_000)))
      await files.flush(layered.seal())
    }
    expect(Buffer.concat([...disk.records.values()]).length).toBeLessThan(600_000)
  })

  test.each(Array.from({ length: effort(1, 40) }, (_, i) => i + 1))(
    'many sections equal a tree in memory while space is freed and flushes are cut short, seed %i',
    async (seed) => {
      const random = new SeededRandom(seed)
      const { disk, ...first } = await filled(8_000)
      let { files, layered } = first
      const tree = new BTree<string, KeyValue>()
      for (const kv of layered.values()) tree.set(kv.key, kv)
      for (let round = 2; round < effort(14, 40); round++) {
        const [start, step] = [random.integer(-1_000, 9_000), random.pick([1, 1, 3, 60])]
        const kind = random.pick(['update', 'update', 'put', 'put', 'delete'])
        for (let i = start; i < start + 3_000; i += step) {
          const kv = versionOf(keyOf(Math.max(0, i)), random.bytes(Math.abs(i) % 50), round)
          if (kind === 'update' && !tree.has(kv.key)) continue
          const [found, expected] = [layered, tree].map((map) =>
            text(kind === 'delete' ? map.delete(kv.key) : map.set(kv.key, kv)),
          )
          if (found !== expected) expect(found).toBe(expected)
        }
        const sealed = layered.seal()
        if (random.chance(0.3)) {
          const flushes = files.flushes + 1
          disk.writesLeft = random.integer(0, 12)
          await files.flush(sealed).catch((error: Error) => expect(error.message).toBe('cut short'))
          await files.close()
          disk.writesLeft = Number.POSITIVE_INFINITY
          files = await openFiles(disk, false)
          layered = new LayeredVersions(
            { versions: files.stored },
            files.lacksLayer(flushes) ? sealed.layer.changes : undefined,
          )
          await files.flush(layered.seal())
        } else await files.flush(sealed)
        const from = keyOf(random.integer(0, 12_000))
        expect([layered.rank(from), listed(layered, '', from, 200, true)]).toEqual([
          tree.rank(from),
          listed(tree, '', from, 200, true),
        ])
      }
      expect([...layered.values()].map(text).join()).toBe([...tree.values()].map(text).join())
    },
  )

  test.each(['missing', 'older', 'changed'] as const)(
    'a value that is %s is reported, and neither served nor moved',
    async (kind) => {
      let reports = 0
      const { disk, files, layered } = await filled(10, () => void reports++)
      const recordWith = (part: string) =>
        [...disk.records].find(([, record]) => Buffer.from(record).includes(part)) as [string, Uint8Array]
      const flushLarge = (): Promise<void> => {
        layered.set('large', versionOf('large', Buffer.alloc(10_000)))
        return files.flush(layered.seal())
      }
      const [, older] = recordWith(keyOf(3))
      layered.set(keyOf(3), versionOf(keyOf(3), Buffer.from('second'), 2))
      await flushLarge()
      const [name, record] = recordWith('second')
      const changed = record.map((byte, i) => (i === 13 ? byte ^ 1 : byte))
      await disk.engines[0]?.write([[name, { missing: undefined, older, changed }[kind]]])
      layered.delete('large')
      await files.flush(layered.seal())
      const damage = /keys-1-\* is damaged: a key-value record (is missing|.* has a checksum mismatch)/
      await layered.prefetch([keyOf(3)])
      expect(() => layered.get(keyOf(3))).toThrow(damage)
      expect(reports).toBe(1)
      await expect(flushLarge()).rejects.toThrow(damage)
    },
  )
})

test('the caches tell keys with the same hash apart', async () => {
  expect(['costarring', 'altarage'].map(hashOf)).toEqual(['liquid', 'zinke'].map(hashOf))
  const files = await openFiles(new MemoryEngines(), true, undefined, 1024 * 1024)
  const versions = new LayeredVersions({ versions: files.stored })
  const stored = ['costarring', 'liquid', 'altarage']
  for (const key of stored) versions.set(key, versionOf(key, Buffer.from(key)))
  await files.flush(versions.seal())
  const keys = ['zinke', ...stored, 'zinke', ...stored]
  const expected = [undefined, ...stored, undefined, ...stored]
  expect(keys.map((key) => versions.get(key)?.key)).toEqual(expected)
  await versions.prefetch(keys)
  expect(keys.map((key) => versions.get(key)?.key)).toEqual(expected)
  await files.close()
})
