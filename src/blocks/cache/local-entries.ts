import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { World } from '../../core/contracts/world.ts'
import type { CacheSettings } from './cache-settings.ts'
import type { MemoryOptions } from './cache-types.ts'
import type { ChangeFeed } from './change-feed.ts'
import { createMemoryCache, type MemoryCache } from './memory/memory-cache.ts'
import type { FoundEntry } from './stored-entries.ts'

/** A cached value with its deadlines, on this process's monotonic clock. */
export interface LocalEntry<Value> {
  readonly value: Value | undefined
  /** The revision of the shared entry, or 0 if the value is not in the shared level. */
  readonly revision: number
  /** When the value was known to be current. */
  readonly asOfMs: number
  /** The change feed's epoch at that time. While that lasts, this process learns of every change. */
  readonly epoch: number
  readonly refreshAtMs: number
  readonly freshUntilMs: number
  readonly staleUntilMs: number
  readonly graceUntilMs: number
}

/** An epoch that no feed has. */
const notFollowed = -1

/** The in-memory level of a two-level cache. It serves only values known to be current within `maxStaleMs`. */
export class LocalEntries<Value> {
  readonly #feed: ChangeFeed
  readonly #settings: CacheSettings<Value>
  readonly #memory: MemoryCache<LocalEntry<Value>> | undefined
  /** The highest staleness of any value served so far. */
  stalenessMsMax = 0

  constructor(
    parts: { readonly world: World; readonly feed: ChangeFeed; readonly settings: CacheSettings<Value> },
    memory: MemoryOptions<Value> | false = {},
  ) {
    const { world, feed, settings } = parts
    this.#feed = feed
    this.#settings = settings
    if (memory === false) return
    assertKnownOptions(memory, ['policy', 'maxEntries', 'maxWeight', 'weigh'])
    const { weigh, ...bounds } = memory
    this.#memory = createMemoryCache<LocalEntry<Value>>({
      ...bounds,
      world,
      // The entries carry their own deadlines, which are checked at each read.
      ttl: Number.POSITIVE_INFINITY,
      weigh: weigh && (({ value }, key) => (value === undefined || value === null ? 1 : weigh(value, key))),
    })
  }

  get size(): number {
    return this.#memory?.size ?? 0
  }

  entryOf(found: FoundEntry<Value>, asOfMs: number, epoch: number): LocalEntry<Value> {
    const { refreshAfterMs, staleForMs, graceForMs } = this.#settings
    const writtenMs = asOfMs - found.ageMs
    const freshUntilMs = writtenMs + found.ttlMs
    return {
      value: found.value,
      revision: found.revision,
      asOfMs,
      epoch,
      refreshAtMs: Math.min(writtenMs + refreshAfterMs, freshUntilMs),
      freshUntilMs,
      staleUntilMs: freshUntilMs + staleForMs,
      graceUntilMs: freshUntilMs + graceForMs,
    }
  }

  /** How long ago the entry was last known to be current. */
  stalenessMs({ epoch, asOfMs }: LocalEntry<Value>, nowMs: number): number {
    const feed = this.#feed
    return nowMs - (epoch === feed.epoch ? Math.max(asOfMs, feed.completeAtMs) : asOfMs)
  }

  /** Returns the entry if it may be served now. An expired one is served only if the caller can reload it. */
  served(key: string, canLoad: boolean, nowMs: number): LocalEntry<Value> | undefined {
    const entry = this.#memory?.get(key)
    if (entry === undefined) return undefined
    this.#feed.used()
    const stalenessMs = this.stalenessMs(entry, nowMs)
    if (stalenessMs > this.#settings.maxStaleMs) return undefined
    if (nowMs >= (canLoad ? entry.staleUntilMs : entry.freshUntilMs)) return undefined
    if (stalenessMs > this.stalenessMsMax) this.stalenessMsMax = stalenessMs
    return entry
  }

  put(key: string, entry: LocalEntry<Value>): void {
    const before = this.#memory?.peek(key)
    if (before !== undefined && before.revision > entry.revision) return
    this.#memory?.set(key, entry)
  }

  /** Keeps a value that the shared level does not have. It is served for `maxStaleMs` from `asOfMs`. */
  putAlone(key: string, value: Value | undefined, ttlMs: number, asOfMs: number): void {
    if ((this.#memory?.peek(key)?.asOfMs ?? asOfMs) > asOfMs) return
    this.#memory?.set(key, this.entryOf({ value, ageMs: 0, ttlMs, revision: 0 }, asOfMs, notFollowed))
  }

  /** Drops the entry if it is older than this revision of the shared one. */
  outdate(key: string, revision: number): void {
    const entry = this.#memory?.peek(key)
    if (entry !== undefined && entry.revision < revision) this.#memory?.delete(key)
  }

  clear(): void {
    this.#memory?.clear()
  }
}
