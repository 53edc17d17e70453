import type { Duration } from '../../core/base/duration.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'

/** The context passed to a cache's `load` and `save` functions. */
export interface SourceContext {
  /** Fires when no caller is waiting for the result, or the cache is closed. */
  readonly signal: AbortSignal
  /**
   * A fencing token that increases with each load or save of this key. It is `undefined` if the store did not
   * answer in time; another process may then be working on the same key.
   */
  readonly token: number | undefined
}

export interface LoadContext extends SourceContext {
  /** Sets the TTL or tags of the value being loaded. */
  keep(options: KeepOptions): void
}

/** Loads a value from its source. Return `undefined` or `null` if it does not exist. */
export type Load<Value> = (key: string, context: LoadContext) => Value | Promise<Value>

/** Writes the value to its source. */
export type Save<Value> = (key: string, value: Value, context: SourceContext) => unknown

export interface KeepOptions {
  /** Overrides the cache's `ttl` for this value. With 0, the value is not cached. */
  readonly ttl?: Duration
  /** Up to 16 tags. Passing any of them to {@link Cache.invalidateTag} deletes the value. */
  readonly tags?: readonly string[]
}

/** Limits for a cache's in-process level. */
export interface MemoryOptions<Value> {
  /** The eviction policy. Default `'lru'`. */
  readonly policy?: 'lru' | 'lfu' | 'fifo'
  /** The maximum number of entries in memory. Default 1,000. */
  readonly maxEntries?: number
  /** The maximum total weight of all entries, as measured by `weigh`. Default: no limit. */
  readonly maxWeight?: number
  /** Returns an entry's weight, such as its size in bytes. Default: 1 for every entry. */
  readonly weigh?: (value: Value, key: string) => number
}

/** Options for `caches.open`. */
export interface CacheOptions<Value> {
  /** Loads missing values (read-through). Concurrent misses of a key share one load, across all processes. */
  readonly load?: Load<Value | undefined>
  /** Writes a value to its source before `set` caches it (write-through). */
  readonly save?: Save<Value>
  /**
   * Makes `set` queue the `save` durably instead of waiting for it (write-behind). Any process with this
   * cache may run it, and failures are retried. Default false.
   */
  readonly behind?: boolean
  /**
   * A Standard Schema for the values, such as one of Zod. An entry that does not fit, such as one of an older
   * release of your program, counts as a miss. A loaded or set value that does not fit is refused.
   */
  readonly schema?: StandardSchema<Value> | undefined
  /** How long a value is fresh. Default '5m'. */
  readonly ttl?: Duration
  /** The fraction (0 to 1) by which each TTL is randomly shortened, so entries do not expire together. Default 0.1. */
  readonly jitter?: number
  /** Return false for keys that certainly do not exist, to skip their lookup and load. A `BloomFilter` suits this. */
  readonly mayExist?: (key: string) => boolean
  /** How long the absence of a value is cached. Default `'1m'`. */
  readonly missTtl?: Duration
  /** Reading a value older than this reloads it in the background. Default: the `ttl`. */
  readonly refreshAfter?: Duration
  /** How long an expired value is still served while one process reloads it (stale-while-revalidate). Default 0. */
  readonly staleFor?: Duration
  /** How long an expired value is still served if the load fails (stale-if-error). Default 0. */
  readonly graceFor?: Duration
  /**
   * How long a caller waits for the shared level before it loads the value itself. The default wait ends
   * after 5 s, or once the store has answered nothing for half a second, unless a process writes behind.
   */
  readonly waitTimeout?: Duration
  /**
   * How long a caller waits for a load that is running in any live process before it loads the value itself.
   * Default: `waitTimeout` if you set that, and otherwise `'5m'`.
   */
  readonly loadWait?: Duration
  /** The most concurrent loads in this process. More wait, and are rejected under overload. Default: no limit. */
  readonly maxLoads?: number
  /** The longest time that a value is still served after another process changed or deleted it. Default `'5s'`. */
  readonly maxStale?: Duration
  /** Limits for the in-process level, or `false` to disable it. */
  readonly memory?: MemoryOptions<Value> | false
  /**
   * Each caller gets its own copy of a value by default. `false` shares one object instead,
   * which is faster for large values that nobody mutates.
   */
  readonly copyValues?: boolean
}

export interface GetOptions {
  /** How long this caller waits before it rejects with `timeout`; in `warm`, for each key. */
  readonly timeout?: Duration | undefined
  /** Cancels this caller's wait with `aborted`. The load continues for other callers. */
  readonly signal?: AbortSignal
}

export interface SetOptions extends KeepOptions, GetOptions {}

type Fenced = Pick<WriteOptions, 'fence'>

export interface WarmOptions extends GetOptions {
  /** The maximum number of concurrent loads. Default 10. */
  readonly concurrency?: number
}

export interface WrapOptions<Arguments extends readonly unknown[]> extends KeepOptions {
  /** Computes the cache key from the function's arguments. Default: the arguments as JSON, if that shows all of them. */
  readonly key?: (...given: Arguments) => string
}

export interface HotKey {
  readonly key: string
  /** Reads of this key per second. */
  readonly perSecond: number
}

/** The statistics of one cache in one process, since it was opened. */
export interface CacheStatistics {
  /** The current number of entries in this process's memory. */
  readonly entries: number
  /** Reads served from this process's memory. */
  readonly hits: number
  /** Reads served by the shared level or by another process's load. */
  readonly sharedHits: number
  /** Reads that neither cache level could serve. */
  readonly misses: number
  /** The number of loads from the source. */
  readonly loads: number
  /** The loads that this process ran itself, after a timeout of the shared cache or of another process's load. */
  readonly loadsAlone: number
  /** The number of loads that threw. */
  readonly loadsFailed: number
  /** The number of stale values served after their TTL expired. */
  readonly staleHits: number
  /** The highest possible staleness of a value served from memory, in milliseconds. It never exceeds `maxStale`. */
  readonly stalenessMsMax: number
  /** The most frequently read keys, hottest first. */
  readonly hotKeys: readonly HotKey[]
}

/**
 * A cache shared by all processes that open the same name. Each caller gets its own copy of a value, unless
 * `copyValues` is false.
 */
export interface Cache<Value> extends AsyncDisposable {
  /** The cache's name. */
  readonly name: string
  /** The cache's counters in this process. */
  readonly statistics: CacheStatistics
  /**
   * Returns the cached value. On a miss, it calls the cache's `load`, or returns `undefined` if there is
   * none. Rejects if the load throws.
   */
  get(key: string, options?: GetOptions): Promise<Value | undefined>
  /**
   * Returns the cached value. On a miss, it calls `load` and caches the result.
   *
   * @example
   * ```ts
   * const pages = althing.caches.open<string>('pages')
   * await pages.getOrLoad('https://example.com', async (url) => (await fetch(url)).text())
   * ```
   */
  getOrLoad<Loaded extends Value | undefined>(
    key: string,
    load: Load<Loaded>,
    options?: SetOptions,
  ): Promise<Value | Loaded>
  /**
   * Caches a value. If the cache has a `save` function, it also writes the value to its source. Returns
   * false if the store is down: the old value is then deleted later, and other processes do not get the new one.
   *
   * @example
   * ```ts
   * await althing.caches.open<number>('prices').set('book', 12, { ttl: '1h', tags: ['books'] })
   * ```
   */
  set(key: string, value: Value, options?: SetOptions & Fenced): Promise<boolean>
  /**
   * Deletes an entry in all processes, and returns whether it existed. The result of a load in flight is not
   * cached. During an outage it returns false, and the deletion is sent later.
   */
  delete(key: string, options?: GetOptions & Fenced): Promise<boolean>
  /**
   * Deletes all entries with this tag, and returns their number.
   *
   * @example
   * ```ts
   * await althing.caches.open('prices').invalidateTag('books')
   * ```
   */
  invalidateTag(tag: string, options?: GetOptions & Fenced): Promise<number>
  /** Deletes all entries. */
  clear(options?: GetOptions & Fenced): Promise<void>
  /** Loads the keys that are not cached yet. If a load fails, it rejects with the first error after all have ended. */
  warm(keys: Iterable<string>, options?: WarmOptions): Promise<void>
  /**
   * Returns a memoized version of a function, which keeps its results in this cache.
   * @throws `conflict` if the cache already wraps another function without a `key`. A call rejects with
   * `invalid-argument` if there is no `key` and JSON cannot show an argument, such as a `Request`.
   *
   * @example
   * ```ts
   * declare function findPrice(sku: string): Promise<number>
   * const priceOf = althing.caches.open<number>('prices').wrap(findPrice)
   * console.log(await priceOf('book'))
   * ```
   */
  wrap<Arguments extends readonly unknown[], Result extends Value | undefined>(
    call: (...given: Arguments) => Result | Promise<Result>,
    options?: WrapOptions<Arguments>,
  ): (...given: Arguments) => Promise<Result>
  /** Closes the cache in this process. Entries in the shared level remain. Idempotent. */
  close(): Promise<void>
}
