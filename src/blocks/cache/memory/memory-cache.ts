import type { Duration } from '../../../core/base/duration.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { type Defaulted, withDefaults } from '../../../core/base/with-defaults.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import { EntryTimes } from './entry-times.ts'
import { type EvictionOrder, FirstInFirstOut, firstSlot, LeastRecentlyUsed } from './eviction-order.ts'
import { slotsAtFirst, withRoom } from './slot-numbers.ts'
import { TinyLfu } from './tiny-lfu.ts'

/** A cache in the memory of this process. Every operation takes constant time. */
export interface MemoryCache<V> {
  /** Returns the value and marks it as used. Returns `undefined` if it is missing or expired. */
  get(key: string): V | undefined
  /** Like `get`, but does not affect eviction or statistics. */
  peek(key: string): V | undefined
  /** Returns whether the key is cached, without affecting eviction or statistics. */
  has(key: string): boolean
  /** Caches a value, and evicts others if the cache is full. A value heavier than `maxWeight` is not cached. */
  set(key: string, value: V, options?: EntryOptions): void
  /** Deletes an entry, and returns whether it existed. */
  delete(key: string): boolean
  /** Deletes all entries. */
  clear(): void
  /** Iterates over the keys of unexpired entries, in no particular order. */
  keys(): IterableIterator<string>
  /** The number of entries, including expired ones that are not yet removed. */
  readonly size: number
  /** The total weight of all entries. */
  readonly weight: number
  /** The cache's counters in this process. */
  readonly stats: CacheStats
}

export interface EntryOptions {
  /** This entry's TTL. Default: the cache's `ttl`. */
  readonly ttl?: Duration | undefined
  /** The entry expires after this long without use. Default: the cache's `idle`. */
  readonly idle?: Duration | undefined
  /** The entry's weight. It overrides the cache's `weigh` function. */
  readonly weight?: number | undefined
}

/** Why an entry left: the cache was full, it was past its `ttl` or `idle`, or `set`, `delete` or `clear` was called. */
export type LeaveReason = 'evicted' | 'expired' | 'idle' | 'replaced' | 'deleted'

/** Counters since the cache was created. `sets` equals `size` plus all removed entries. */
export interface CacheStats extends Readonly<Record<LeaveReason, number>> {
  readonly hits: number
  readonly misses: number
  readonly sets: number
}

export type CachePolicy = 'lru' | 'lfu' | 'fifo'

export interface MemoryCacheOptions<V> {
  /** The clock and randomness to use. Include `timers` for faster reads: without them, every `get` reads the clock. */
  readonly world: Pick<World, 'clock' | 'random'> & Partial<Pick<World, 'timers'>>
  /** The eviction policy: least recently (`lru`) or frequently (`lfu`) used, or oldest (`fifo`). Default `lru`. */
  readonly policy?: CachePolicy | undefined
  /** The maximum number of entries in memory. Default 1,000. */
  readonly maxEntries?: number | undefined
  /** The maximum total weight of all entries, as measured by `weigh`. Default: no limit. */
  readonly maxWeight?: number | undefined
  /** The TTL of entries, or `Infinity` for no expiry. Default `'5m'`. */
  readonly ttl?: Duration | undefined
  /** An entry expires after this long without `get` or `set`. Default: never. */
  readonly idle?: Duration | undefined
  /** Returns an entry's weight as an integer, such as its size in bytes; 0 counts as 1. Default: 1 for every entry. */
  readonly weigh?: ((value: V, key: string) => number) | undefined
  /** Called after an entry is removed for any reason. It may use the cache, and must not throw. */
  readonly onEvict?: ((key: string, value: V, reason: LeaveReason) => void) | undefined
}

/** The default values of the options. */
export const memoryCacheDefaults = {
  policy: 'lru',
  maxEntries: 1_000,
  maxWeight: Number.POSITIVE_INFINITY,
  ttl: '5m',
  idle: Number.POSITIVE_INFINITY,
} as const

/** The most that a `Map` can hold, minus one for the entry that is being added. */
const entriesLimit = 2 ** 24 - 1
const entryOptionNames = ['ttl', 'idle', 'weight']
const maxEntryWeight = 2 ** 32 - 1

/** Throws `invalid-argument` if an option is invalid. */
export function createMemoryCache<V>(options: MemoryCacheOptions<V>): MemoryCache<V> {
  return new SlottedCache(options)
}

/** Each entry has a slot: the index of its key, value, weight and times in parallel arrays. */
class SlottedCache<V> implements MemoryCache<V> {
  readonly #options: Defaulted<typeof memoryCacheDefaults, MemoryCacheOptions<V>>
  readonly #ttlMs: number
  readonly #idleMs: number
  readonly #slots = new Map<string, number>()
  readonly #free: number[] = []
  readonly #keys: (string | undefined)[] = Array.from({ length: firstSlot }, () => undefined)
  readonly #values: (V | undefined)[] = Array.from({ length: firstSlot }, () => undefined)
  #weights = new Uint32Array(slotsAtFirst)
  #weight = 0
  readonly #times: EntryTimes
  readonly #order: EvictionOrder
  /** The slot that `#sweep` checked last. */
  #swept = firstSlot
  readonly #stats = { hits: 0, misses: 0, sets: 0, evicted: 0, expired: 0, idle: 0, replaced: 0, deleted: 0 }

  constructor(options: MemoryCacheOptions<V>) {
    assertKnownOptions(options, [...Object.keys(memoryCacheDefaults), 'world', 'weigh', 'onEvict'])
    this.#options = withDefaults(memoryCacheDefaults, options)
    checkOptions(this.#options)
    this.#ttlMs = lifetimeMs('ttl', this.#options.ttl)
    this.#idleMs = lifetimeMs('idle', this.#options.idle)
    this.#times = new EntryTimes(options.world)
    this.#order = this.#createOrder()
  }

  get size(): number {
    return this.#slots.size
  }

  get weight(): number {
    return this.#weight
  }

  get stats(): CacheStats {
    return { ...this.#stats }
  }

  get(key: string): V | undefined {
    const slot = this.#slots.get(key)
    if (slot === undefined || this.#removeIfExpired(slot)) {
      this.#stats.misses++
      return undefined
    }
    this.#stats.hits++
    this.#order.used(slot)
    this.#times.used(slot)
    return this.#values[slot]
  }

  peek(key: string): V | undefined {
    const slot = this.#slots.get(key)
    return slot === undefined || this.#times.ended(slot) !== undefined ? undefined : this.#values[slot]
  }

  has(key: string): boolean {
    const slot = this.#slots.get(key)
    return slot !== undefined && this.#times.ended(slot) === undefined
  }

  set(key: string, value: V, options: EntryOptions = {}): void {
    assertKnownOptions(options, entryOptionNames)
    const ttlMs = options.ttl === undefined ? this.#ttlMs : lifetimeMs('ttl', options.ttl)
    const idleMs = options.idle === undefined ? this.#idleMs : lifetimeMs('idle', options.idle)
    const weighed = options.weight ?? this.#options.weigh?.(value, key) ?? 1
    const weight = weighed === 0 ? 1 : weighed
    checkEntry(key, value, weight)
    this.#stats.sets++
    this.#sweep()
    let earlier = this.#slots.get(key)
    // The `onEvict` listener may have set the key again.
    if (earlier !== undefined && this.#removeIfExpired(earlier)) earlier = this.#slots.get(key)
    if (weight > this.#options.maxWeight) {
      if (earlier !== undefined) this.#remove(earlier, 'replaced')
      this.#reportRemoval(key, value, 'evicted')
      return
    }
    if (earlier === undefined) this.#add(key, value, weight, ttlMs, idleMs)
    else this.#replace(earlier, value, weight, ttlMs, idleMs)
    while (this.size > this.#options.maxEntries || this.#weight > this.#options.maxWeight)
      this.#remove(this.#order.next(), 'evicted')
  }

  delete(key: string): boolean {
    const slot = this.#slots.get(key)
    if (slot === undefined || this.#removeIfExpired(slot)) return false
    this.#remove(slot, 'deleted')
    return true
  }

  clear(): void {
    for (const key of [...this.#slots.keys()]) this.delete(key)
  }

  *keys(): IterableIterator<string> {
    for (const [key, slot] of this.#slots) if (this.#times.ended(slot) === undefined) yield key
  }

  #createOrder(): EvictionOrder {
    const { policy, world } = this.#options
    if (policy === 'fifo') return new FirstInFirstOut()
    if (policy === 'lru') return new LeastRecentlyUsed()
    return new TinyLfu(world.random, (slot) => this.#weights[slot] as number)
  }

  #add(key: string, value: V, weight: number, ttlMs: number, idleMs: number): void {
    const slot = this.#free.pop() ?? this.#keys.length
    this.#slots.set(key, slot)
    this.#keys[slot] = key
    this.#values[slot] = value
    this.#weights = withRoom(this.#weights, slot)
    this.#weights[slot] = weight
    this.#weight += weight
    this.#times.begin(slot, ttlMs, idleMs)
    this.#order.added(slot, key)
  }

  #replace(slot: number, value: V, weight: number, ttlMs: number, idleMs: number): void {
    const earlier = this.#values[slot] as V
    this.#values[slot] = value
    const change = weight - (this.#weights[slot] as number)
    this.#weights[slot] = weight
    this.#weight += change
    this.#order.reweighed(slot, change)
    this.#times.begin(slot, ttlMs, idleMs)
    this.#order.used(slot)
    this.#reportRemoval(this.#keys[slot] as string, earlier, 'replaced')
  }

  #remove(slot: number, reason: LeaveReason): void {
    const key = this.#keys[slot] as string
    const value = this.#values[slot] as V
    this.#order.removed(slot)
    this.#slots.delete(key)
    this.#keys[slot] = undefined
    this.#values[slot] = undefined
    this.#weight -= this.#weights[slot] as number
    this.#free.push(slot)
    this.#reportRemoval(key, value, reason)
  }

  #reportRemoval(key: string, value: V, reason: LeaveReason): void {
    this.#stats[reason]++
    this.#options.onEvict?.(key, value, reason)
  }

  /** Returns true, and removes the entry, if it has expired. */
  #removeIfExpired(slot: number): boolean {
    const reason = this.#times.ended(slot)
    if (reason === undefined) return false
    this.#remove(slot, reason)
    return true
  }

  /** Each `set` checks two slots, so an expired entry goes before the cache has taken in half its size. */
  #sweep(): void {
    for (let checked = 0; checked < 2; checked++) {
      this.#swept = this.#swept + 1 < this.#keys.length ? this.#swept + 1 : firstSlot
      if (this.#keys[this.#swept] !== undefined) this.#removeIfExpired(this.#swept)
    }
  }
}

const policies: readonly CachePolicy[] = ['lru', 'lfu', 'fifo']

function checkOptions(options: Defaulted<typeof memoryCacheDefaults, MemoryCacheOptions<never>>): void {
  if (!policies.includes(options.policy))
    throw invalidArgument('policy', options.policy, "'lru', 'lfu' or 'fifo'")
  wholeNumber('maxEntries', options.maxEntries, 1, entriesLimit)
  if (!(options.maxWeight >= 1))
    throw invalidArgument('maxWeight', options.maxWeight, 'a number of at least 1')
}

function checkEntry(key: string, value: unknown, weight: number): void {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'text')
  if (value === undefined)
    throw invalidArgument('value', value, 'defined, because `get` returns undefined for a missing entry')
  if (!(Number.isInteger(weight) && weight >= 1 && weight <= maxEntryWeight))
    wholeNumber('weight', weight, 1, maxEntryWeight)
}

function lifetimeMs(field: string, given: Duration): number {
  const ms = given === Number.POSITIVE_INFINITY ? given : Math.ceil(durationArgument(field, given))
  if (ms === 0) throw invalidArgument(field, given, 'more than 0')
  return ms
}
