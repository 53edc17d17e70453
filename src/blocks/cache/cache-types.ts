import type { Duration } from '../../core/base/duration.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'

/** What a load or a save gets besides the key. */
export interface SourceContext {
  /** Fires when nobody waits for it any more, or the cache is closed. */
  readonly signal: AbortSignal
  /** Greater than that of all who were at this key before: by it the source can refuse a former one. `undefined`: another may be at it too, since the store could not be asked in time. */
  readonly token: number | undefined
}

export interface LoadContext extends SourceContext {
  /** Says how this value is to be kept, where only the load can know it. */
  keep(options: KeepOptions): void
}

/** Gets the value from its source. `undefined` and `null`: there is none. */
export type Load<Value> = (key: string, context: LoadContext) => Value | Promise<Value>

/** Writes the value to its source. */
export type Save<Value> = (key: string, value: Value, context: SourceContext) => unknown

export interface KeepOptions {
  /** In place of the cache's `ttl`. 0: the value is not kept. */
  readonly ttl?: Duration
  /** {@link Cache.invalidateTag} of any of these deletes the value. At most 16. */
  readonly tags?: readonly string[]
}

/** Bounds of the level in the process. */
export interface MemoryOptions<Value> {
  /** Which entries leave when it is full. Default `'lru'`. */
  readonly policy?: 'lru' | 'lfu' | 'fifo'
  /** Default 1,000. */
  readonly entriesMax?: number
  /** Of all entries together, as `weigh` says. Default: no bound. */
  readonly weightMax?: number
  /** Default: each weighs 1. */
  readonly weigh?: (value: Value, key: string) => number
}

export interface CacheOptions<Value> {
  /** Read-through: called for what the cache does not have, once in the cluster for each key. */
  readonly load?: Load<Value | undefined>
  /** Write-through: `set` writes here first. */
  readonly save?: Save<Value>
  /** Write-behind: `set` does not wait for `save`. What is to be saved is in the store, and any process with this cache does it; a save that fails is tried again. Default false. */
  readonly behind?: boolean
  /** How long a value is fresh. Default '5m'. */
  readonly ttl?: Duration
  /** The share of the ttl that chance may take off, so that values written together do not end together: 0..1, default 0.1. */
  readonly jitter?: number
  /** False: there is surely no such value, and nobody is asked for it. A `BloomFilter` of all keys knows that in little memory. */
  readonly mayExist?: (key: string) => boolean
  /** How long the answer that there is no value is kept. Default '1m'. */
  readonly missTtl?: Duration
  /** A value older than this is loaded anew in the background when it is asked for. Default: the ttl. */
  readonly refreshAfter?: Duration
  /** So long after its ttl a value is still served while one process loads it anew. Default 0. */
  readonly staleFor?: Duration
  /** So long after its ttl a value is served if the load fails. Default 0. */
  readonly graceFor?: Duration
  /** So long a caller waits for the shared level and for the loader of another process; then it loads for itself. Default '5s'. */
  readonly waitTimeout?: Duration
  /** Loads at a time in this process, which protects the source while the cache is cold. Others wait, and are shed under overload. Default: no limit. */
  readonly maxLoads?: number
  /** A value that was changed or deleted anywhere is served no longer than this. Default '5s'. */
  readonly maxStale?: Duration
  /** The level in this process; `false`: none. */
  readonly memory?: MemoryOptions<Value> | false
}

export interface GetOptions {
  /** Ends the wait (`aborted`). The load goes on for the others that wait. */
  readonly signal?: AbortSignal
}

export interface SetOptions extends KeepOptions, GetOptions {}

type Fenced = Pick<WriteOptions, 'fence'>

export interface WarmOptions extends GetOptions {
  /** Loads at a time. Default 10. */
  readonly concurrency?: number
}

export interface WrapOptions<Arguments extends readonly unknown[]> extends KeepOptions {
  /** Default: the arguments as JSON. */
  readonly key?: (...given: Arguments) => string
}

export interface HotKey {
  readonly key: string
  /** How often it is asked for in a second. */
  readonly perSecond: number
}

/** Of one cache in one process, since it was opened. */
export interface CacheStatistics {
  /** In the process now. */
  readonly entries: number
  /** Answered by the process. */
  readonly hits: number
  /** Answered by the shared level, or by the loader of another process. */
  readonly sharedHits: number
  /** Answered by neither. */
  readonly misses: number
  readonly loads: number
  /** Of these: beside others, since the shared level or another's load took too long. */
  readonly loadsAlone: number
  readonly loadsFailed: number
  /** Values served after their ttl. */
  readonly staleHits: number
  /** The longest time for which a value that was served from the process was not known to be current: never above `maxStale`. */
  readonly stalenessMsMax: number
  /** Those asked for most, the hottest first. */
  readonly hotKeys: readonly HotKey[]
}

/** One cache, by its name the same in all processes. What is got from it may be shared with others: do not change it. */
export interface Cache<Value> extends AsyncDisposable {
  readonly name: string
  readonly statistics: CacheStatistics
  /** The value, loaded if there is none and the cache has a `load`. Rejects with what the load throws. */
  get(key: string, options?: GetOptions): Promise<Value | undefined>
  /** The value, or what `load` returns, which is kept. */
  getOrLoad<Loaded extends Value | undefined>(
    key: string,
    load: Load<Loaded>,
    options?: SetOptions,
  ): Promise<Value | Loaded>
  /** Writes to the source, if the cache has a `save`, and to the cache. */
  set(key: string, value: Value, options?: SetOptions & Fenced): Promise<void>
  /** False when it was not in the cache. A load under way is kept out. */
  delete(key: string, options?: GetOptions & Fenced): Promise<boolean>
  /** Deletes all values with this tag. Returns their number. */
  invalidateTag(tag: string, options?: GetOptions & Fenced): Promise<number>
  clear(options?: GetOptions & Fenced): Promise<void>
  /** Loads those that are not there. Rejects with the first error of a load, once the others have ended. */
  warm(keys: Iterable<string>, options?: WarmOptions): Promise<void>
  /** The same function, called only for arguments whose result is not in the cache. */
  wrap<Arguments extends readonly unknown[], Result extends Value | undefined>(
    call: (...given: Arguments) => Result | Promise<Result>,
    options?: WrapOptions<Arguments>,
  ): (...given: Arguments) => Promise<Result>
  /** Idempotent. What is in the shared level stays. */
  close(): Promise<void>
}
