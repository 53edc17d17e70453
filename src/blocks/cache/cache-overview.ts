import { type Listing, listing } from '../../core/contracts/listing.ts'
import { callNames, callOptions } from '../../core/contracts/known-options.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { storedNames } from '../../core/messages/stored-names.ts'
import { CacheKeys, entriesPrefix, reportsPrefix } from './cache-keys.ts'
import { reportIn } from './cache-report.ts'
import type { CacheStatistics, HotKey } from './cache-types.ts'
import { countPlainEntries, forgetPlainCounts } from './plain-counts.ts'
import { PlainEntries } from './plain-entries.ts'
import { StoredEntries } from './stored-entries.ts'

/** One cache, summed over the processes that have it open. */
export interface CacheSummary extends CacheStatistics {
  /** The cache's name. */
  readonly name: string
  /** The number of processes that have the cache open. */
  readonly processes: number
}

export interface ShownEntry {
  /** The cached value. Absent if the entry records that no value exists. */
  readonly value?: unknown
  /** The entry's age in milliseconds. */
  readonly ageMs: number
  /** The entry's TTL in milliseconds. */
  readonly ttlMs: number
}

const emptySummary: Omit<CacheSummary, 'name'> = {
  processes: 0,
  entries: 0,
  hits: 0,
  sharedHits: 0,
  misses: 0,
  loads: 0,
  loadsAlone: 0,
  loadsFailed: 0,
  staleHits: 0,
  stalenessMsMax: 0,
  hotKeys: [],
}
const maxHotKeys = 10

/** Inspects and invalidates all caches, for operators and custom dashboards. */
export class CacheOverview {
  readonly #store: Store
  readonly #world: World

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  /**
   * Lists the caches that have stored entries or are open in a process, sorted by name. On Redis, counting the
   * entries scans the server's keys; `quick` reuses a recent scan.
   */
  list(options: CallOptions & { readonly quick?: boolean } = {}): Listing<CacheSummary> {
    return listing(async () => {
      const { quick = false, ...call } = callOptions(options, ['quick', ...callNames])
      return await this.#summaries(quick, call)
    })
  }

  async #summaries(quick: boolean, options: CallOptions): Promise<readonly CacheSummary[]> {
    const caches = new Map<string, Omit<CacheSummary, 'name'>>()
    const { kvs } = await readWholeRange(this.#store, prefixRange(reportsPrefix), options)
    for (const kv of kvs)
      for (const { name, ...statistics } of reportIn(kv)?.caches ?? [])
        caches.set(name, sumOf(caches.get(name) ?? emptySummary, statistics))
    const { plainKeys } = this.#store
    const counts = await (plainKeys
      ? countPlainEntries(plainKeys, this.#world.clock, quick, options)
      : this.#counts(options))
    return [...new Set([...caches.keys(), ...counts.keys()])]
      .sort()
      .map((name) => ({ name, ...(caches.get(name) ?? emptySummary), entries: counts.get(name) ?? 0 }))
  }

  /** Returns one entry, or rejects with `not-found`. */
  async get(name: string, key: string, options?: CallOptions): Promise<ShownEntry> {
    const { found } = await this.#entries(name).read(key, callOptions(options))
    if (found === undefined)
      throw refusal('not-found', `the cache "${name}" has no entry "${key}"`, { name, key })
    const { value, ageMs, ttlMs } = found
    return value === undefined ? { ageMs, ttlMs } : { value, ageMs, ttlMs }
  }

  /** Deletes an entry, and returns whether it existed. */
  async delete(name: string, key: string, options?: CallOptions): Promise<boolean> {
    return (await this.#entries(name).delete(key, callOptions(options))).deleted > 0
  }

  /** Deletes all entries with this tag, and returns their number. */
  async invalidateTag(name: string, tag: string, options?: CallOptions): Promise<number> {
    return await this.#entries(name)
      .deleteTagged(tag, callOptions(options))
      .finally(() => forgetPlainCounts(this.#store.plainKeys))
  }

  /** Deletes all entries, and returns their number. */
  async clear(name: string, options?: CallOptions): Promise<number> {
    return await this.#entries(name)
      .clear(callOptions(options))
      .finally(() => forgetPlainCounts(this.#store.plainKeys))
  }

  async #counts(options: CallOptions): Promise<Map<string, number>> {
    const store = this.#store
    const counts = new Map<string, number>()
    const count = async (name: string): Promise<void> => {
      const reply = await store.range({ ...new CacheKeys(name).entries, countOnly: true }, options)
      counts.set(name, reply.count)
    }
    await Promise.all((await storedNames(store, entriesPrefix, options)).map(count))
    return counts
  }

  #entries(name: string): StoredEntries<unknown> | PlainEntries<unknown> {
    const parts = { store: this.#store, world: this.#world, claimTtlMs: 0 }
    const { plainKeys } = this.#store
    return plainKeys ? new PlainEntries(parts, plainKeys, name) : new StoredEntries(parts, name)
  }
}

function sumOf(sum: Omit<CacheSummary, 'name'>, statistics: CacheStatistics): Omit<CacheSummary, 'name'> {
  return {
    processes: sum.processes + 1,
    entries: 0,
    hits: sum.hits + statistics.hits,
    sharedHits: sum.sharedHits + statistics.sharedHits,
    misses: sum.misses + statistics.misses,
    loads: sum.loads + statistics.loads,
    loadsAlone: sum.loadsAlone + statistics.loadsAlone,
    loadsFailed: sum.loadsFailed + statistics.loadsFailed,
    staleHits: sum.staleHits + statistics.staleHits,
    stalenessMsMax: Math.max(sum.stalenessMsMax, statistics.stalenessMsMax),
    hotKeys: hottest([...sum.hotKeys, ...statistics.hotKeys]),
  }
}

function hottest(keys: readonly HotKey[]): readonly HotKey[] {
  const sums = new Map<string, number>()
  for (const { key, perSecond } of keys) sums.set(key, (sums.get(key) ?? 0) + perSecond)
  return [...sums]
    .map(([key, perSecond]) => ({ key, perSecond }))
    .sort((a, b) => b.perSecond - a.perSecond)
    .slice(0, maxHotKeys)
}
