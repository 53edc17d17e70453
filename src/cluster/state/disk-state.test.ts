import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Operation } from '../../core/contracts/store.ts'
import type { StorageEngine, World } from '../../core/contracts/world.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import type { StoreMutation } from '../../core/model/types.ts'
import type { LocalStore, LocalStoreOptions } from '../../engines/local/local-store.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { Simulation } from '../../testing/world/simulation.ts'

const cacheBytes = 16 * 1024
const everything = { key: '\u0000', end: null }
const value = new Uint8Array(100)
const keyOf = (i: number): string => `key-${String(i).padStart(4, '0')}`
const put = (i: number): Operation => ({ op: 'put', key: keyOf(i), value })

const openStore = (world: World, options: Partial<LocalStoreOptions> = {}): Promise<LocalStore> =>
  openLocalStore({ world, directory: 'data', cacheBytes, files: { segmentBytes: 64 * 1024 }, ...options })

const sleep = (world: World, ms: number): Promise<void> =>
  new Promise((resolve) => world.timers.after(ms, resolve))
const engines = async (world: World): Promise<string[]> =>
  (await world.disk.list('data/groups/1')).filter(
    (name) => name.startsWith('keys-') && !name.endsWith('history'),
  )

async function fill(store: LocalStore, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await store.txn({ then: [put(i)] })
}

async function simulate(body: (world: World) => Promise<void>): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let ending: Promise<void> | undefined
  simulation.process('app', async (world) => {
    const running = body(world)
    await running.catch(() => {})
    ending = running
  })
  await simulation.runUntil(() => ending !== undefined, { limitMs: 600_000 })
  await ending
}

/** The same world, whose engines call `before` ahead of each write. */
function withWrites(world: World, before: () => Promise<void>): World {
  const openEngine = world.disk.openEngine?.bind(world.disk)
  world.disk.openEngine = async (...args) => {
    const engine = (await openEngine?.(...args)) as StorageEngine
    const write = engine.write.bind(engine)
    engine.write = (records) => before().then(() => write(records))
    return engine
  }
  return world
}

function draw(
  random: SeededRandom,
  model: StoreModel,
): Extract<StoreMutation, { type: 'txn' | 'grantLease' | 'revokeLease' | 'compact' }> {
  const leases = model.leases().map(({ lease }) => lease)
  if (random.chance(0.02)) return { type: 'grantLease', ttlMs: 86_400_000 }
  if (leases.length > 0 && random.chance(0.01)) return { type: 'revokeLease', lease: random.pick(leases) }
  if (random.chance(0.02))
    return { type: 'compact', revision: random.integer(model.compactRevision || 1, model.revision) }
  if (model.revision % 97 === 0) return { type: 'compact', revision: model.revision + 2e10, isSkip: true }
  const first = random.integer(0, 300)
  const puts = Array.from({ length: random.integer(1, 8) }, (_, i): Operation => {
    return {
      op: 'put',
      key: keyOf(first + i),
      value: random.bytes(20),
      lease: random.pick([0, 0, ...leases.slice(-2)]),
    }
  })
  const removal: Operation = random.chance(0.1)
    ? { op: 'delete', ...everything }
    : { op: 'delete', key: keyOf(first), end: keyOf(first + 20) }
  return { type: 'txn', compare: [], then: random.chance(0.08) ? [removal] : puts, else: [] }
}

test('a folder keeps no file that `jest -u` would delete, also if it had such files before', () =>
  simulate(async (world) => {
    for (const snapshotSuffix of ['.snap', '.state'] as const) {
      const store = await openStore(
        world,
        snapshotSuffix === '.snap' ? { files: { snapshotSuffix, segmentBytes: 4_096 } } : {},
      )
      const names = async (): Promise<string> => (await world.disk.list('data/groups/1')).join()
      expect(await names()).not.toContain('.snap')
      await fill(store, 3)
      await store.host.group.takeSnapshot?.()
      expect(await names()).toContain(snapshotSuffix)
      await store.close()
    }
    expect((await (await openStore(world)).range(everything)).revision).toBe(7)
  }))

test('the history of a few keys leaves memory once it outgrows the cache, and stays readable', () =>
  simulate(async (world) => {
    const rewrite = async (store: LocalStore): Promise<number> => {
      let maxBytes = 0
      for (let i = 0; i < 300; i++) {
        await store.txn({ then: [put(0)] })
        maxBytes = Math.max(maxBytes, store.host.model.history.recordBytes)
      }
      await store.host.group.takeSnapshot?.()
      await store.close()
      return maxBytes
    }
    expect(await rewrite(await openStore(world, { cacheBytes: 2 ** 30 }))).toBeGreaterThan(10 * cacheBytes)
    for (const directory of ['data', 'new']) {
      expect(await rewrite(await openStore(world, { directory }))).toBeLessThan(5 * cacheBytes)
      const store = await openStore(world, { directory })
      expect((await store.range({ key: keyOf(0), revision: 3 })).kvs).toMatchObject([{ version: 2 }])
      await store.close()
    }
  }))

describe('a store that outgrows its cache', () => {
  test.each(Array.from({ length: effort(1, 30) }, (_, i) => i + 1))(
    'equals one in memory after a crash at any moment, seed %i',
    async (seed) => {
      const simulation = new Simulation({ seed })
      const random = new SeededRandom(seed)
      const twin = new StoreModel()
      const apply = (mutation: StoreMutation): unknown =>
        twin.apply({ session: 0, sequence: 0, acknowledged: 0, ...mutation })
      const seen = { onDisk: 0, checks: 0, differences: [] as string[] }
      let inFlight: StoreMutation | undefined
      const process = simulation.process('app', async (world) => {
        // Some starts have a large cache, and leave a whole snapshot for the next to move.
        const options = {
          cacheBytes: random.pick([cacheBytes, cacheBytes, 2 ** 30]),
          snapshotEntries: 30,
          keepRevisions: 0,
          keepMs: 0,
        }
        const store = await openStore(world, options)
        const { model } = store.host
        if (inFlight !== undefined && model.hash() !== twin.hash()) apply(inFlight)
        const whole = (each: StoreModel): string =>
          JSON.stringify([each.hash(), each.stateHash(), each.stats, each.leases()])
        if (whole(model) !== whole(twin)) seen.differences.push(`start ${process.startCount}`)
        inFlight = undefined
        seen.checks++
        if (!(model.versions.constructor === twin.versions.constructor)) seen.onDisk++
        for (;;) {
          const mutation = draw(random, twin)
          inFlight = mutation
          if (mutation.type === 'txn') await store.txn(mutation)
          else if (mutation.type === 'grantLease') await store.grantLease(mutation)
          else if (mutation.type === 'compact' && mutation.isSkip)
            await store.control?.skipTo?.(mutation.revision)
          else if (mutation.type === 'compact') await store.compact(mutation.revision)
          else await store.revokeLease(mutation.lease)
          apply(mutation)
          inFlight = undefined
        }
      })
      for (let round = 0; round < effort(15, 40); round++) {
        await simulation.runUntil(simulation.nowMs + random.between(0, random.pick([40, 150])))
        expect(process.isRunning).toBe(true)
        process.restart(random.pick(['power', 'kill']))
      }
      expect(seen.differences).toEqual([])
      expect(seen.onDisk).toBeGreaterThan(0)
    },
  )

  test.each([0, 5, 1_000])(
    'moves to disk, and frees its files when compacted %i ms after it was emptied',
    (ms) =>
      simulate(async (world) => {
        const store = await openStore(world, { snapshotEntries: 50 })
        await fill(store, 20)
        expect(await engines(world)).toEqual([])
        await fill(store, 200)
        expect(await engines(world)).toEqual(['keys-1-index', 'keys-1-values'])
        const { revision } = await store.txn({ then: [{ op: 'delete', key: keyOf(1), end: null }] })
        await sleep(world, ms)
        await store.compact(revision)
        await sleep(world, 1_000)
        expect(await engines(world)).toEqual([])
        await store.close()
        const inMemory = await openStore(world, { cacheBytes: undefined })
        expect((await inMemory.range(everything)).count).toBe(1)
      }),
  )

  test('returns to memory when it starts with a large cache', () =>
    simulate(async (world) => {
      const store = await openStore(world)
      await fill(store, 100)
      await store.close()
      const large = await openStore(world, { cacheBytes: 2 ** 20 })
      await sleep(world, 1_000)
      expect(await engines(world)).toEqual([])
      await large.close()
      expect((await (await openStore(world, { cacheBytes: undefined })).range(everything)).count).toBe(100)
    }))

  test('is moved only once by programs that end at once', () =>
    simulate(async (world) => {
      const inMemory = await openStore(world, { cacheBytes: undefined, snapshotEntries: 100 })
      await fill(inMemory, 250)
      await inMemory.close()
      for (let start = 0; start < 3; start++) await (await openStore(world)).close()
      expect(await engines(world)).toEqual(['keys-1-index', 'keys-1-values'])
    }))

  test('makes writers wait, in order, while a flush is behind', () =>
    simulate(async (world) => {
      let stall = Promise.resolve()
      const store = await openStore(withWrites(world, () => stall))
      await fill(store, 100)
      stall = sleep(world, 3_000)
      let written = 0
      const writing = (async () => {
        for (; written < 200; written += 2) {
          const [a, b] = await Promise.all([written, written + 1].map((i) => store.txn({ then: [put(i)] })))
          expect(a?.revision).toBeLessThan(b?.revision ?? 0)
        }
      })()
      await sleep(world, 2_900)
      expect(written).toBeLessThan(50)
      expect((await store.range({ key: keyOf(99) })).count).toBe(1)
      await writing
    }))

  test('stops when a flush finds the disk full, and has every write at the next start', () =>
    simulate(async (world) => {
      let isFull = false
      const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
      const store = await openStore(
        withWrites(world, () => (isFull ? Promise.reject(full) : Promise.resolve())),
      )
      await fill(store, 100)
      isFull = true
      let count = 100
      const writing = async (): Promise<void> => {
        for (; count < 1_000; count++) await store.txn({ then: [put(count)] })
      }
      await expect(writing()).rejects.toThrow('Make room on the disk')
      await store.close()
      isFull = false
      expect((await (await openStore(world)).range({ key: keyOf(0), end: keyOf(count) })).count).toBe(count)
    }))

  test('stays in memory, with the smaller quota, where the engine is not installed', () =>
    simulate(async (world) => {
      world.disk.openEngine = () => Promise.reject(new AlthingError('missing-guarantee', 'not installed'))
      const store = await openStore(world, { snapshotEntries: 50 })
      expect(store.host.space.quotaBytes).toBe(8 * 1024 ** 3)
      await fill(store, 200)
      expect(store.host.space.quotaBytes).toBe(2 * 1024 ** 3)
      await store.close()
      expect((await (await openStore(world)).range(everything)).count).toBe(200)
    }))

  test('stops at a write whose key is damaged, and does not take the damage for its reply', () =>
    simulate(async (world) => {
      const store = await openStore(world)
      await fill(store, 200)
      // With no log to replay, the start reads no key.
      await store.host.group.takeSnapshot?.()
      await sleep(world, 1_000)
      await store.close()
      await (await world.disk.open('data/groups/1/keys-1-values/journal.engine')).truncate(0)
      const damaged = await openStore(world)
      await expect(damaged.txn({ then: [put(0)] })).rejects.toMatchObject({ code: 'node-failed' })
      await expect(damaged.range(everything)).rejects.toThrow('a key-value record is missing')
    }))

  test('refuses to open on engines that are older than its snapshot', () =>
    simulate(async (world) => {
      const store = await openStore(world)
      await fill(store, 100)
      const path = 'data/groups/1/keys-1-index/journal.engine'
      const earlier = (await world.disk.read(path)).byteLength
      await fill(store, 200)
      await store.close()
      await (await world.disk.open(path)).truncate(earlier)
      await expect(openStore(world)).rejects.toThrow(
        /is damaged: the key files \(flush \d+\) do not match the snapshot/,
      )
    }))

  test('keeps all of its history, but little of it in memory, and never serves a damaged page', () =>
    simulate(async (world) => {
      const store = await openStore(world)
      await fill(store, 300)
      expect(store.host.model.history.records().length).toBeLessThan(40)
      expect((await store.range({ ...everything, revision: 8 })).count).toBe(7)
      await store.close()
      await (await world.disk.open('data/groups/1/keys-1-history/journal.engine')).truncate(0)
      const damaged = await openStore(world)
      await expect(damaged.range({ ...everything, revision: 8 })).rejects.toThrow(
        'history on disk is damaged: it has a checksum mismatch',
      )
    }))

  test('does not fill a disk with the history of a large delete', () =>
    simulate(async (world) => {
      const store = await openStore(world)
      await fill(store, 300)
      await sleep(world, 1_000)
      world.disk.freeBytes = async () => 10_000
      const { revision } = await store.txn({ then: [{ op: 'delete', key: keyOf(100), end: null }] })
      await expect(store.host.group.takeSnapshot?.()).rejects.toThrow('make room, or compact the store')
      await store.compact(revision)
      await store.host.group.takeSnapshot?.()
      await store.close()
      expect((await (await openStore(world)).range(everything)).count).toBe(100)
    }))
})
