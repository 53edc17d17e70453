import * as fc from 'fast-check'
import { LRUCache } from 'lru-cache'
import { describe, expect, test } from 'vitest'
import type { World } from '../../../core/contracts/world.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { VirtualTime } from '../../../testing/world/virtual-time.ts'
import {
  createMemoryCache,
  type LeaveReason,
  type MemoryCache,
  type MemoryCacheOptions,
} from './memory-cache.ts'

/** A world whose time goes on by hand. */
function handWorld(): { world: Pick<World, 'clock' | 'random' | 'timers'>; pass(ms: number): void } {
  const time = new VirtualTime()
  const timers = {
    after: (delayMs: number, callback: () => void) => ({ cancel: time.after(delayMs, callback) }),
    immediate: (callback: () => void) => void time.after(0, callback),
  }
  return {
    world: {
      clock: { monotonicMs: () => time.nowMs, wallMs: () => time.nowMs },
      timers,
      random: new SeededRandom(1),
    },
    pass: (ms) => void time.runUntil(time.nowMs + ms),
  }
}

type Log = [reason: LeaveReason, key: string, value: number][]

function createLogged(options: Partial<MemoryCacheOptions<number>>) {
  const { world, pass } = handWorld()
  const left: Log = []
  const onEvict = (key: string, value: number, reason: LeaveReason) => void left.push([reason, key, value])
  return { cache: createMemoryCache<number>({ world, onEvict, ...options }), left, pass }
}

/** All that was set is there or has left. */
function expectAccount(cache: MemoryCache<number>, left: Log): void {
  const { sets, evicted, expired, idle, replaced, deleted } = cache.stats
  expect(sets).toBe(cache.size + evicted + expired + idle + replaced + deleted)
  expect(left.length).toBe(sets - cache.size)
}

/** What a bounded cache does, in the plainest way: a list with the next to go at its start. */
class ListModel {
  readonly left: Log = []
  entries: { key: string; value: number; weight: number }[] = []
  readonly #isLru: boolean
  readonly #maxEntries: number
  readonly #maxWeight: number

  constructor(isLru: boolean, maxEntries: number, maxWeight: number) {
    this.#isLru = isLru
    this.#maxEntries = maxEntries
    this.#maxWeight = maxWeight
  }

  get weight(): number {
    return this.entries.reduce((sum, { weight }) => sum + weight, 0)
  }

  get(key: string): number | undefined {
    const entry = this.entries.find((each) => each.key === key)
    if (entry !== undefined && this.#isLru)
      this.entries = [...this.entries.filter((each) => each !== entry), entry]
    return entry?.value
  }

  set(key: string, value: number, weight: number): void {
    const earlier = this.entries.find((each) => each.key === key)
    if (earlier !== undefined) this.left.push(['replaced', key, earlier.value])
    if (weight > this.#maxWeight) {
      this.entries = this.entries.filter((each) => each !== earlier)
      this.left.push(['evicted', key, value])
      return
    }
    if (earlier === undefined) this.entries.push({ key, value, weight })
    else Object.assign(earlier, { value, weight })
    this.get(key)
    while (this.entries.length > this.#maxEntries || this.weight > this.#maxWeight) {
      const { key: oldKey, value: oldValue } = this.entries.shift() as (typeof this.entries)[0]
      this.left.push(['evicted', oldKey, oldValue])
    }
  }

  delete(key: string): boolean {
    const entry = this.entries.find((each) => each.key === key)
    if (entry === undefined) return false
    this.entries = this.entries.filter((each) => each !== entry)
    this.left.push(['deleted', key, entry.value])
    return true
  }
}

const someKey = fc.integer({ min: 0, max: 12 }).map((number) => `key-${number}`)

describe.each(['lru', 'fifo'] as const)('%s', (policy) => {
  test('does what a plain list does', async () => {
    const step = fc.oneof(
      fc.record({ do: fc.constant('get' as const), key: someKey, weight: fc.constant(1) }),
      fc.record({ do: fc.constant('set' as const), key: someKey, weight: fc.integer({ min: 1, max: 22 }) }),
      fc.record({ do: fc.constant('delete' as const), key: someKey, weight: fc.constant(1) }),
    )
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 8 }), fc.array(step, { maxLength: 200 }), (maxEntries, steps) => {
        const { cache, left } = createLogged({ policy, maxEntries, maxWeight: 20 })
        const model = new ListModel(policy === 'lru', maxEntries, 20)
        for (const [value, { do: what, key, weight }] of steps.entries()) {
          if (what === 'set') {
            cache.set(key, value, { weight })
            model.set(key, value, weight)
          } else expect(cache[what](key)).toBe(model[what](key))
          expect([...cache.keys()].toSorted()).toEqual(model.entries.map((entry) => entry.key).toSorted())
          expect([cache.size, cache.weight]).toEqual([model.entries.length, model.weight])
        }
        expect(left).toEqual(model.left)
        expectAccount(cache, left)
      }),
    )
  })
})

test('entries end when a plain table of times says so', async () => {
  const times = fc.constantFrom(5, 20, 50, Number.POSITIVE_INFINITY)
  const step = fc.record({
    do: fc.constantFrom('get', 'get', 'peek', 'has', 'set', 'delete'),
    key: someKey,
    ttlMs: times,
    idleMs: times,
    passMs: fc.integer({ min: 0, max: 12 }),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const { cache, left, pass } = createLogged({})
      const model = new Map<string, { value: number; endsMs: number; idleMs: number; usedMs: number }>()
      const reasons = new Map<number, LeaveReason>()
      let nowMs = 0
      for (const [value, { do: what, key, ttlMs, idleMs, passMs }] of steps.entries()) {
        pass(passMs)
        nowMs += passMs
        for (const [name, each] of model) {
          const idleEndsMs = each.usedMs + each.idleMs
          if (Math.min(each.endsMs, idleEndsMs) > nowMs) continue
          reasons.set(each.value, each.endsMs <= idleEndsMs ? 'expired' : 'idle')
          model.delete(name)
        }
        const known = model.get(key)
        if (what === 'get' || what === 'peek') expect(cache[what](key)).toBe(known?.value)
        if (what === 'has') expect(cache.has(key)).toBe(known !== undefined)
        if (what === 'get' && known !== undefined) known.usedMs = nowMs
        if (what === 'delete') expect(cache.delete(key)).toBe(model.delete(key))
        if (what === 'delete' && known !== undefined) reasons.set(known.value, 'deleted')
        if (what !== 'set') continue
        cache.set(key, value, { ttl: ttlMs, idle: idleMs })
        if (known !== undefined) reasons.set(known.value, 'replaced')
        model.set(key, { value, endsMs: nowMs + ttlMs, idleMs, usedMs: nowMs })
      }
      expect([...cache.keys()].toSorted()).toEqual([...model.keys()].toSorted())
      for (const [reason, , value] of left) expect([value, reason]).toEqual([value, reasons.get(value)])
      expectAccount(cache, left)
    }),
  )
})

test('entries that have ended make room without being asked for', () => {
  const { cache, pass } = createLogged({ maxEntries: 1_000 })
  for (let key = 0; key < 500; key++) cache.set(`short-${key}`, key, { ttl: 10 })
  pass(10)
  for (let key = 0; key < 260; key++) cache.set(`long-${key}`, key)
  expect([cache.size, cache.stats.expired]).toEqual([260, 500])
})

/** Keys as a popular site sees them: few are asked for most of the time. In between, each key of a long list is asked for once. */
function trace(seed: number, requests: number): string[] {
  const random = new SeededRandom(seed)
  return Array.from({ length: requests }, (_, at) =>
    at % 20_000 < 5_000 ? `scan-${at}` : `page-${Math.floor(10_000 ** random.float())}`,
  )
}

function hits(
  cache: { get(key: string): number | undefined; set(key: string, value: number): unknown },
  keys: string[],
): number {
  let count = 0
  for (const key of keys) {
    if (cache.get(key) === undefined) cache.set(key, 1)
    else count++
  }
  return count
}

test('LRU has the hits of lru-cache, and W-TinyLFU more where keys are asked for once', () => {
  const keys = trace(1, 100_000)
  const [lru, lfu] = (['lru', 'lfu'] as const).map((policy) =>
    hits(createLogged({ policy, maxEntries: 500 }).cache, keys),
  ) as [number, number]
  expect(lru).toBe(hits(new LRUCache<string, number>({ max: 500 }), keys))
  expect(lfu / keys.length).toBeGreaterThan(lru / keys.length + 0.03)
})

test('W-TinyLFU learns to keep the newest where only they are asked for again', () => {
  const random = new SeededRandom(1)
  const keys = Array.from(
    { length: 200_000 },
    (_, at) => `key-${Math.floor(at / 2) - (at % 2) * random.integer(0, 300)}`,
  )
  const [lru, lfu] = (['lru', 'lfu'] as const).map((policy) => {
    const { cache } = createLogged({ policy, maxEntries: 400 })
    hits(cache, keys.slice(0, 100_000))
    return hits(cache, keys.slice(100_000))
  }) as [number, number]
  expect(lfu).toBeGreaterThan(0.8 * lru)
})

test('W-TinyLFU stays within its bounds and loses nothing from its account', async () => {
  const step = fc.record({
    do: fc.constantFrom('get', 'set', 'set', 'delete'),
    key: fc.integer({ min: 0, max: 40 }).map((number) => `key-${number}`),
    weight: fc.integer({ min: 1, max: 30 }),
  })
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 20 }), fc.array(step, { maxLength: 300 }), (maxEntries, steps) => {
      const { cache, left } = createLogged({ policy: 'lfu', maxEntries, maxWeight: 100 })
      const last = new Map<string, number>()
      for (const [value, { do: what, key, weight }] of steps.entries()) {
        if (what === 'get') expect([undefined, last.get(key)]).toContain(cache.get(key))
        if (what === 'delete') cache.delete(key)
        if (what !== 'set') continue
        cache.set(key, value, { weight })
        last.set(key, value)
        expect(cache.size).toBeLessThanOrEqual(maxEntries)
        expect(cache.weight).toBeLessThanOrEqual(100)
      }
      expectAccount(cache, left)
      cache.clear()
      expect([cache.size, cache.weight]).toEqual([0, 0])
    }),
  )
})

test.each(['lru', 'lfu', 'fifo'] as const)(
  '%s: what is told of entries that leave may use the cache',
  (policy) => {
    const { world } = handWorld()
    const cache: MemoryCache<number> = createMemoryCache<number>({
      world,
      policy,
      maxEntries: 10,
      onEvict: (key, value) => {
        if (value < 1_000) cache.set(key, value + 1_000)
        else cache.delete(`key-${value % 7}`)
      },
    })
    for (let value = 0; value < 500; value++) cache.set(`key-${value}`, value)
    const { sets, hits: _hits, misses: _misses, ...left } = cache.stats
    expect(cache.size).toBeLessThanOrEqual(10)
    expect(sets).toBe(cache.size + Object.values(left).reduce((sum, count) => sum + count, 0))
  },
)

test('an entry may be set anew when it ends, also while it is being set', () => {
  const { world, pass } = handWorld()
  const cache: MemoryCache<number> = createMemoryCache<number>({
    world,
    onEvict: (key, value) => {
      if (value < 100) cache.set(key, value + 100)
    },
  })
  for (const key of ['a', 'b', 'c']) cache.set(key, 1, { ttl: 10 })
  pass(10)
  cache.set('a', 2)
  expect([...cache.keys()].toSorted()).toEqual(['a', 'b', 'c'])
  expect([cache.size, cache.get('a'), cache.get('b')]).toEqual([3, 2, 101])
  cache.clear()
  expect([...cache.keys()]).toEqual(['a'])
})

describe('bad input', () => {
  const { world } = handWorld()
  const cache = createMemoryCache<number | undefined>({ world })

  test.each([
    ['policy', { policy: 'lifo' as 'lru' }],
    ['maxEntries', { maxEntries: 0 }],
    ['maxWeight', { maxWeight: Number.NaN }],
    ['ttl', { ttl: 0 }],
    ['idle', { idle: -1 }],
  ])('%s of a cache', (field, options) => {
    expect(() => createMemoryCache({ world, ...options })).toThrow(`${field} is `)
  })

  test.each([
    ['key', () => cache.set(7 as unknown as string, 1)],
    ['value', () => cache.set('a', undefined)],
    ['weight', () => cache.set('a', 1, { weight: 1.5 })],
    ['ttl', () => cache.set('a', 1, { ttl: Number.NaN })],
    ['idle', () => cache.set('a', 1, { idle: 0 })],
  ])('%s of an entry, which changes nothing', (field, set) => {
    expect(set).toThrow(`${field} is `)
    expect([cache.size, cache.stats.sets]).toEqual([0, 0])
  })
})
