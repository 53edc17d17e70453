import type { Duration } from '../../../core/base/duration.ts'
import { callOptions } from '../../../core/contracts/call-options.ts'
import { resolveAliases } from '../../../core/contracts/option-aliases.ts'
import { type Defaulted, withDefaults } from '../../../core/base/with-defaults.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import { EntryTimes } from './entry-times.ts'
import { type EvictionOrder, FirstInFirstOut, firstSlot, LeastRecentlyUsed } from './eviction-order.ts'
import { slotsAtFirst, withRoom } from './slot-numbers.ts'
import { TinyLfu } from './tiny-lfu.ts'
import type { Lenient } from '../../../core/base/lenient.ts'

/** A cache in the memory of this process. Every operation takes constant time. */
export interface MemoryCache<V> {
  /** Returns the value and marks it as used. Returns `undefined` if it is missing or expired. */
  get(key: string): V | undefined
  /** Like `get`, but does not affect eviction or statistics. */
  peek(key: string): V | undefined
  /** Returns whether the key is cached, without affecting eviction or statistics. */
  has(key: string): boolean
  /**
   * Caches a value, and evicts others if the cache is full. A value heavier than `maxWeight` is not cached.
   */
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
  readonly ttl?: Lenient<Duration>
  /** @deprecated Use `ttl`. */
  readonly ttlMs?: number | undefined
  /** The entry expires after this long without use. Default: the cache's `idle`. */
  readonly idle?: Lenient<Duration>
  /** @deprecated Use `idle`. */
  readonly idleMs?: number | undefined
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
  /**
   * The clock and randomness to use. Include `timers` for faster reads: without them, every `get` reads the
   * clock.
   */
  readonly world: Pick<World, 'clock' | 'random'> & Partial<Pick<World, 'timers' | 'compatibility'>>
  /**
   * The eviction policy: least recently used (`lru`), least frequently used (`lfu`) or oldest first (`fifo`).
   * Default `lru`.
   */
  readonly policy?: CachePolicy | undefined
  /** The maximum number of entries in memory. Default 1,000. */
  readonly maxEntries?: number | undefined
  /** @deprecated Use `maxEntries`. */
  readonly entriesMax?: number | undefined
  /** The maximum total weight of all entries, as measured by `weigh`. Default: no limit. */
  readonly maxWeight?: number | undefined
  /** @deprecated Use `maxWeight`. */
  readonly weightMax?: number | undefined
  /** The TTL of entries, or `Infinity` for no expiry. Default `'5m'`. */
  readonly ttl?: Lenient<Duration>
  /** @deprecated Use `ttl`. */
  readonly ttlMs?: number | undefined
  /** An entry expires after this long without `get` or `set`. Default: never. */
  readonly idle?: Lenient<Duration>
  /** @deprecated Use `idle`. */
  readonly idleMs?: number | undefined
  /**
   * Returns an entry's weight as an integer, such as its size in bytes; 0 counts as 1. Default: 1 for every
   * entry.
   */
  readonly weigh?: ((value: V, key: string) => number) | undefined
  /** Called after an entry is removed for any reason. It may use the cache, and must not throw. */
  readonly onEvict?: ((key: string, value: V, reason: LeaveReason) => void) | undefined
}

/** The default values of the options. */
export const memoryCacheDefaults = {
  policy: 'lru',
  entriesMax: 1_000,
  weightMax: Number.POSITIVE_INFINITY,
  ttlMs: 300_000,
  idleMs: Number.POSITIVE_INFINITY,
} as const

/** The most that a `Map` can hold, less one for the entry that is being added. */
const entriesLimit = 2 ** 24 - 1
const entryOptionNames = ['ttlMs', 'idleMs', 'weight']
const entryWeightMax = 2 ** 32 - 1

/** Throws `invalid-argument`. */
export function createMemoryCache<V>(options: MemoryCacheOptions<V>): MemoryCache<V> {
  return new SlottedCache(resolveAliases(options, { maxEntries: 'entriesMax', maxWeight: 'weightMax' }))
}

/** Each entry has a slot: the place of its key, value, weight and times in arrays. */
class SlottedCache<V> implements MemoryCache<V> {
  readonly #options: Defaulted<typeof memoryCacheDefaults, MemoryCacheOptions<V>>
  readonly #slots = new Map<string, number>()
  readonly #free: number[] = []
  readonly #keys: (string | undefined)[] = Array.from({ length: firstSlot }, () => undefined)
  readonly #values: (V | undefined)[] = [...this.#keys].fill(undefined) as undefined[]
  #weights = new Uint32Array(slotsAtFirst)
  #weight = 0
  readonly #times: EntryTimes
  readonly #order: EvictionOrder
  /** The slot that was looked at last for an entry that has ended. */
  #swept = firstSlot
  readonly #stats = { hits: 0, misses: 0, sets: 0, evicted: 0, expired: 0, idle: 0, replaced: 0, deleted: 0 }

  constructor(options: MemoryCacheOptions<V>) {
    options = callOptions(options, [...Object.keys(memoryCacheDefaults), 'world', 'weigh', 'onEvict'])
    this.#options = withDefaults(memoryCacheDefaults, options)
    checkOptions(this.#options)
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
    if (slot === undefined || this.#hasEnded(slot)) {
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
    options = callOptions(options, entryOptionNames)
    const { ttlMs = this.#options.ttlMs, idleMs = this.#options.idleMs } = options
    const weighed = options.weight ?? this.#options.weigh?.(value, key) ?? 1
    const weight = weighed === 0 ? 1 : weighed
    checkEntry(key, value, weight, ttlMs, idleMs)
    this.#stats.sets++
    this.#sweep()
    let earlier = this.#slots.get(key)
    // Who is told that it has ended may have set it anew.
    if (earlier !== undefined && this.#hasEnded(earlier)) earlier = this.#slots.get(key)
    if (weight > this.#options.weightMax) {
      if (earlier !== undefined) this.#remove(earlier, 'replaced')
      this.#left(key, value, 'evicted')
      return
    }
    if (earlier === undefined) this.#add(key, value, weight, ttlMs, idleMs)
    else this.#replace(earlier, value, weight, ttlMs, idleMs)
    while (this.size > this.#options.entriesMax || this.#weight > this.#options.weightMax) {
      this.#remove(this.#order.next(), 'evicted')
    }
  }

  delete(key: string): boolean {
    const slot = this.#slots.get(key)
    if (slot === undefined || this.#hasEnded(slot)) return false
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
    this.#left(this.#keys[slot] as string, earlier, 'replaced')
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
    this.#left(key, value, reason)
  }

  #left(key: string, value: V, reason: LeaveReason): void {
    this.#stats[reason]++
    this.#options.onEvict?.(key, value, reason)
  }

  /** Removes the entry if its time is over. */
  #hasEnded(slot: number): boolean {
    const reason = this.#times.ended(slot)
    if (reason === undefined) return false
    this.#remove(slot, reason)
    return true
  }

  /** With each `set` two places are looked at, so entries that have ended go before the cache has taken in half its size. */
  #sweep(): void {
    for (let looks = 0; looks < 2; looks++) {
      this.#swept = this.#swept + 1 < this.#keys.length ? this.#swept + 1 : firstSlot
      if (this.#keys[this.#swept] !== undefined) this.#hasEnded(this.#swept)
    }
  }
}

const policies: readonly CachePolicy[] = ['lru', 'lfu', 'fifo']

function checkOptions(options: Defaulted<typeof memoryCacheDefaults, MemoryCacheOptions<never>>): void {
  if (!policies.includes(options.policy))
    throw invalidArgument('policy', options.policy, "'lru', 'lfu' or 'fifo'")
  wholeNumber('entriesMax', options.entriesMax, 1, entriesLimit)
  if (!(options.weightMax >= 1))
    throw invalidArgument('weightMax', options.weightMax, 'a number of at least 1')
  checkTimes(options.ttlMs, options.idleMs)
}

function checkEntry(key: string, value: unknown, weight: number, ttlMs: number, idleMs: number): void {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'text')
  if (value === undefined)
    throw invalidArgument('value', value, 'defined, because `get` returns undefined for a missing entry')
  if (!(Number.isInteger(weight) && weight >= 1 && weight <= entryWeightMax))
    wholeNumber('weight', weight, 1, entryWeightMax)
  checkTimes(ttlMs, idleMs)
}

function checkTimes(ttlMs: number, idleMs: number): void {
  if (typeof ttlMs !== 'number' || !(ttlMs > 0))
    throw invalidArgument('ttlMs', ttlMs, 'a positive number of milliseconds')
  if (typeof idleMs !== 'number' || !(idleMs > 0))
    throw invalidArgument('idleMs', idleMs, 'a positive number of milliseconds')
}
