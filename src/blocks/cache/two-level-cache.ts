// The `Cache` that `caches.open` returns. It has a local level in this process's memory, and a shared level in the
// store. It serves hits from the local level, and leaves misses to `Flights`, which lets concurrent callers share a
// load. Both learn of every change, whichever process made it.
import { withTimeout } from '../../core/block/call-limit.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { Backoff } from '../../core/base/backoff.ts'
import {
  AlthingError,
  ifError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../core/contracts/errors.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import { abortedError, pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { HealthView } from '../../core/contracts/store-health.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { cacheSettings, type CacheSettings, keptAs, newEntry } from './cache-settings.ts'
import { asStored, storedJson, valueDialects } from '../../core/contracts/values.ts'
import type { CacheChange } from './cache-keys.ts'
import type {
  Cache,
  CacheOptions,
  CacheStatistics,
  GetOptions,
  Load,
  Save,
  SetOptions,
  WarmOptions,
  WrapOptions,
} from './cache-types.ts'
import type { ChangeFeed } from './change-feed.ts'
import { Flights } from './flights.ts'
import { HotKeys } from './hot-keys.ts'
import { keyOfArguments } from './key-of-arguments.ts'
import { KeyOrder, type WriteKind } from './key-order.ts'
import { LocalEntries, type LocalEntry } from './local-entries.ts'
import type { KeyClaim, NewEntry, SharedLevel } from './shared-entries.ts'
import { StoreWait } from './store-wait.ts'
import type { UnsavedWrites } from './unsaved-writes.ts'
import { type Invalidation, UnsentInvalidations } from './unsent-invalidations.ts'
import { WrappedFunction } from './wrapped-function.ts'
import type { WriteBehind } from './write-behind.ts'
import { isUnanswered } from '../../core/contracts/store-health.ts'

export interface TwoLevelCacheParts<Value> {
  readonly world: World
  readonly health: HealthView
  readonly feed: ChangeFeed
  readonly shared: SharedLevel<Value>
  readonly unsaved: UnsavedWrites
  /** Called once the options have been validated. */
  openBehind(): WriteBehind<Value> | undefined
  /** Tells the service that the cache has closed. */
  leave(cache: object): void
  /** A text that keeps this wrapped function's results apart from those of another with the same code. */
  saltFor(call: object): string
}

/** A write, called in its turn (`KeyOrder`). If a newer one has replaced it, it only computes its result. */
type Change<Result> = (call: WriteOptions, isReplaced?: boolean, findsEntry?: boolean) => Promise<Result>

/** The method that reads a value from the store, past this process's memory. A symbol keeps it out of the public API. */
export const readShared = Symbol('readShared')

const getOptionNames = ['signal', 'timeout']
const deleteOptionNames = ['fence', 'signal', 'timeout']
const setOptionNames = ['ttl', 'tags', 'signal', 'timeout']
const writerPollPauses = { minMs: 20, maxMs: 500 }

export class TwoLevelCache<Value> implements Cache<Value> {
  readonly name: string
  readonly wrapped = new WrappedFunction()
  readonly #order = new KeyOrder()
  readonly #parts: TwoLevelCacheParts<Value>
  readonly #settings: CacheSettings<Value>
  readonly #local: LocalEntries<Value>
  readonly #flights: Flights<Value>
  readonly #behind: WriteBehind<Value> | undefined
  readonly #unsent: UnsentInvalidations
  readonly #wait: StoreWait
  readonly #hotKeys: HotKeys
  readonly #counts = {
    hits: 0,
    sharedHits: 0,
    misses: 0,
    loads: 0,
    loadsAlone: 0,
    loadsFailed: 0,
    staleHits: 0,
  }
  /** Counts the changes that this process has begun. */
  #changeCount = 0
  #isClosed = false

  constructor(name: string, parts: TwoLevelCacheParts<Value>, options: CacheOptions<Value>) {
    const { world, feed, shared, unsaved } = parts
    this.name = name
    this.#parts = parts
    const settings = cacheSettings(options)
    this.#settings = settings
    this.#local = new LocalEntries({ world, feed, settings }, options.memory)
    this.#hotKeys = new HotKeys(world.clock)
    this.#unsent = new UnsentInvalidations(world, name, shared, this.#order)
    const givesUpEarly = settings.isStoreOptional && options.waitTimeout === undefined
    this.#wait = new StoreWait(world, givesUpEarly ? parts.health : undefined, feed, unsaved)
    this.#flights = new Flights({
      name,
      world,
      feed,
      shared,
      local: this.#local,
      unsent: this.#unsent,
      unsaved,
      wait: this.#wait,
      wrapped: this.wrapped,
      settings,
      counts: this.#counts,
    })
    this.#behind = parts.openBehind()
    feed.keepWithin(this.#settings.maxStaleMs)
    if (givesUpEarly) void unsaved.findOut()
  }

  get statistics(): CacheStatistics {
    const { size: entries, stalenessMsMax } = this.#local
    return { entries, ...this.#counts, stalenessMsMax, hotKeys: this.#hotKeys.list }
  }

  async get(key: string, options: GetOptions = {}): Promise<Value | undefined> {
    assertKnownOptions(options, getOptionNames)
    const { load, copy } = this.#settings
    const entry = this.#hit(key, load, options)
    return entry === undefined ? await this.#fetched(key, load, options) : copy(entry.value)
  }

  async getOrLoad<Loaded extends Value | undefined>(
    key: string,
    load: Load<Loaded>,
    options: SetOptions = {},
  ): Promise<Value | Loaded> {
    assertKnownOptions(options, setOptionNames)
    const entry = this.#hit(key, load, options)
    if (entry !== undefined) return this.#settings.copy(entry.value) as Value | Loaded
    if (typeof load !== 'function') throw invalidArgument('load', load, 'a function')
    return (await this.#fetched(key, load, options)) as Value | Loaded
  }

  async [readShared](key: string): Promise<Value | undefined> {
    if (this.#wait.isAway) throw refusal('unavailable', 'the store does not answer')
    return (await this.#wait.for(this.#parts.shared.read(key))).found?.value
  }

  async set(key: string, value: Value, options: SetOptions & WriteOptions = {}): Promise<boolean> {
    this.#assertOpen()
    const { world } = this.#parts
    const { parse, save } = this.#settings
    assertKnownOptions(options, [...setOptionNames, 'fence'])
    const entry = newEntry(world, this.#settings, value, keptAs({}, options))
    const asRead = (): Value => asStored(value, valueDialects.internal)
    let parsed: Value | undefined
    const put: Change<true> = async (call, isReplaced) => {
      parsed = parse && (await parse(asRead()))
      if (isReplaced) storedJson('value', value, valueDialects.store)
      else await this.#put(key, entry, call)
      return true
    }
    if (save !== undefined) return await this.#saveInTurn(key, options, put)
    const startedMs = world.clock.monotonicMs()
    const changeNumber = this.#changeCount + 1
    if (await this.#changeOrDefer({ key }, options, put, 'set')) return true
    // The store is down. The value is checked as the store would, and is kept only in this process.
    storedJson('value', value, valueDialects.store)
    // Keep the value only if no other change has begun meanwhile, since that may concern this key.
    if (entry.ttlMs >= 1 && changeNumber === this.#changeCount)
      this.#local.putAlone(key, parsed ?? asRead(), entry.ttlMs, startedMs)
    return false
  }

  /** Runs a write to the source after this process's earlier writes of the key. */
  async #saveInTurn<T>(
    key: string,
    options: WriteOptions,
    write: (call: WriteOptions) => Promise<T>,
  ): Promise<T> {
    const { before, end } = this.#order.enter(key)
    const waitFor = async (earlier: Promise<unknown>): Promise<void> => {
      let isOver = false
      const over = earlier.then(() => (isOver = true))
      await settledWithin(this.#parts.world, over, this.#settings.waitTimeoutMs)
      if (!isOver) throw this.#writerTimeout(key)
    }
    try {
      return await this.#withCallLimits(options, async (call) => {
        // Limit the wait for the user's `save`, which may hang. Every call to the store ends by itself.
        if (before !== undefined)
          await untilAborted<unknown>(this.#behind ? before : waitFor(before), call.signal)
        return await write(call)
      })
    } finally {
      end()
    }
  }

  #withCallLimits<T>(
    { signal, timeout, fence }: WriteOptions,
    work: (call: WriteOptions) => Promise<T>,
  ): Promise<T> {
    const limits = { signal, timeout }
    return withTimeout(this.#parts.world, limits, (combined) => work({ signal: combined, fence }))
  }

  async #put(key: string, entry: NewEntry, call: WriteOptions): Promise<void> {
    const { shared } = this.#parts
    const behind = this.#behind
    const { save } = this.#settings
    if (behind !== undefined) await this.#changing(key, () => behind.put(key, entry, call))
    else if (save !== undefined) await this.#changing(key, () => this.#save(key, entry, save, call))
    else if (entry.ttlMs < 1) await this.#delete(key, call)
    else await this.#changing(key, () => shared.put(key, entry, undefined, call))
    if (behind !== undefined) this.#parts.unsaved.note(key, true)
  }

  async delete(key: string, options: WriteOptions = {}): Promise<boolean> {
    assertKnownOptions(options, deleteOptionNames)
    this.#assertOpen()
    const change: Change<boolean> = async (call, isReplaced, findsEntry) => {
      const hasDeleted = !isReplaced && (await this.#delete(key, call))
      return findsEntry ?? hasDeleted
    }
    return (await this.#changeOrDefer({ key }, options, change, 'delete')) ?? false
  }

  async #delete(key: string, call: WriteOptions): Promise<boolean> {
    let isDeleted = false
    await this.#changing(key, async () => {
      const { revision, deleted } = await this.#parts.shared.delete(key, call)
      isDeleted = deleted > 0
      return revision
    })
    return isDeleted
  }

  async invalidateTag(tag: string, options: WriteOptions = {}): Promise<number> {
    assertKnownOptions(options, deleteOptionNames)
    this.#assertOpen()
    const change = (call: WriteOptions) => this.#changingAll(() => this.#parts.shared.deleteTagged(tag, call))
    return (await this.#changeOrDefer({ tag }, options, change)) ?? 0
  }

  async clear(options: WriteOptions = {}): Promise<void> {
    assertKnownOptions(options, deleteOptionNames)
    this.#assertOpen()
    await this.#changeOrDefer({}, options, (call) => this.#changingAll(() => this.#parts.shared.clear(call)))
  }

  // Runs a change after this process's earlier ones of its key. If the store is unavailable, it resolves with
  // `undefined`, and the invalidation is sent later. A deletion gives up early, but a `set` waits, as its value is
  // lost.
  async #changeOrDefer<Result>(
    invalidation: Invalidation,
    options: WriteOptions,
    change: Change<Result>,
    kind?: WriteKind,
  ): Promise<Result | undefined> {
    this.#changeCount++
    const { isStoreOptional, save } = this.#settings
    const key = 'key' in invalidation ? invalidation.key : undefined
    // A write-through `save` may itself invalidate, so such a cache takes no turns. Its claims order its writes.
    const isWriteThrough = isStoreOptional && save !== undefined
    const turn = isWriteThrough ? undefined : this.#order.enter(key, options.fence ? undefined : kind)
    const inTurn = async (call: WriteOptions): Promise<Result> => {
      const isReplaced = turn?.before !== undefined && (await untilAborted(turn.before, call.signal))
      const result = await change(call, isReplaced, turn?.findsEntry)
      turn?.end(true)
      return result
    }
    const unlessStoreIsSlow = (call: WriteOptions) =>
      this.#wait.forChange(call.signal, (signal) => inTurn({ signal }))
    const needsStore = !isStoreOptional || options.fence !== undefined
    try {
      if (needsStore) return await this.#withCallLimits(options, inTurn)
      return await this.#unsent.settling(invalidation, () =>
        this.#withCallLimits(options, kind === 'set' ? inTurn : unlessStoreIsSlow),
      )
    } catch (error) {
      if (needsStore) throw error
      const isInDoubt = isAlthingError(error) && error.outcome === 'unknown'
      const mustInvalidateLater = isInDoubt || isUnanswered(error) || isAlthingError(error, 'no-space')
      if (this.#isClosed || !mustInvalidateLater) throw error
      this.#unsent.add(invalidation)
      this.#distrust(key)
      // An outage is hidden from the caller, unless it has used up the caller's own timeout.
      const isOwnTimeout = options.timeout !== undefined && isAlthingError(error, 'timeout')
      if (!isUnanswered(error) || isOwnTimeout) throw error
      return undefined
    } finally {
      turn?.end()
    }
  }

  /** After a change with an unknown outcome, stops trusting the entry of this key, or all entries. */
  #distrust(key?: string): void {
    if (key === undefined) this.#local.clear()
    else this.#local.outdate(key, Number.POSITIVE_INFINITY)
    for (const flight of key === undefined ? this.#flights.all() : this.#flights.of(key)) flight.doubt()
  }

  async warm(keys: Iterable<string>, options: WarmOptions = {}): Promise<void> {
    assertKnownOptions(options, ['concurrency', 'signal', 'timeout'])
    const { concurrency: given, ...call } = options
    const concurrency = wholeNumber('concurrency', given ?? 10, 1, 1_000)
    if (this.#settings.load === undefined)
      throw invalidArgument('load', undefined, 'a function, so that the cache can be warmed')
    const failures: unknown[] = []
    const remainingKeys = new Set(keys).values()
    const worker = async (): Promise<void> => {
      for (const key of remainingKeys) {
        if (options.signal?.aborted === true) throw abortedError(options.signal)
        await this.get(key, call).catch((error: unknown) => failures.push(error))
      }
    }
    await Promise.all(Array.from({ length: concurrency }, worker))
    if (failures.length > 0) throw failures[0]
  }

  wrap<Arguments extends readonly unknown[], Result extends Value | undefined>(
    call: (...given: Arguments) => Result | Promise<Result>,
    options: WrapOptions<Arguments> = {},
  ): (...given: Arguments) => Promise<Result> {
    assertKnownOptions(options, ['key', 'ttl', 'tags'])
    const { key = keyOfArguments, ...keep } = options
    if (typeof call !== 'function') throw invalidArgument('call', call, 'a function')
    if (typeof key !== 'function') throw invalidArgument('key', key, 'a function that gets the arguments')
    if (options.key === undefined && this.wrapped.call !== call) {
      this.wrapped.take(this.name, call, this.#parts.saltFor(call))
      this.#local.clear()
    }
    return async (...given) =>
      (await this.getOrLoad<Result>(key(...given), () => call(...given), keep)) as Result
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    const reason = this.#closedError()
    for (const flight of this.#flights.all()) flight.close(reason)
    this.#local.clear()
    this.#parts.leave(this)
    await this.#unsent.close()
    await this.#behind?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Applies a change from any process, in order of revision. It is a field, so that it is not traced as a call. */
  readonly hear = ({ keys, unsaved, loads, all, freed }: CacheChange, revision: number): void => {
    if (freed !== undefined) for (const flight of this.#flights.of(freed)) flight.changed()
    for (const key of keys ?? []) {
      this.#parts.unsaved.note(key, unsaved === true)
      this.#outdate(key, revision)
    }
    if (all === true) this.#local.clear()
    if (all === true || loads === true) for (const flight of this.#flights.all()) flight.changed(revision)
  }

  /** Looks in this process's memory. This is the hot path, so it awaits and allocates nothing. */
  #hit(
    key: string,
    load: Load<Value | undefined> | undefined,
    options: SetOptions,
  ): LocalEntry<Value> | undefined {
    this.#assertOpen()
    const nowMs = this.#parts.world.clock.monotonicMs()
    this.#hotKeys.used(key, nowMs)
    const entry = this.#local.served(key, load !== undefined, nowMs)
    if (entry === undefined) return undefined
    this.#counts.hits++
    if (nowMs >= entry.refreshAtMs) {
      if (nowMs >= entry.freshUntilMs) this.#counts.staleHits++
      this.#flights.refresh(key, load, options)
    }
    return entry
  }

  async #fetched(
    key: string,
    load: Load<Value | undefined> | undefined,
    options: SetOptions,
  ): Promise<Value | undefined> {
    if (this.#settings.mayExist?.(key) === false) {
      this.#counts.misses++
      return undefined
    }
    const fetched = await withTimeout(this.#parts.world, options, (signal) =>
      this.#flights.for(key, load, keptAs({}, options)).join(signal),
    )
    this.#counts[fetched.from === 'shared' ? 'sharedHits' : 'misses']++
    if (fetched.isStale === true) this.#counts.staleHits++
    if (fetched.isDue === true && !this.#isClosed) this.#flights.refresh(key, load, options)
    return this.#settings.copy(fetched.value)
  }

  #outdate(key: string, revision: number): void {
    this.#local.outdate(key, revision)
    for (const flight of this.#flights.of(key)) flight.changed(revision)
  }

  async #changing(key: string, change: () => Promise<number | undefined>): Promise<void> {
    try {
      this.#outdate(key, (await change()) ?? 0)
    } catch (error) {
      this.#distrust(key)
      throw error
    }
  }

  async #changingAll<Result>(change: () => Promise<Result>): Promise<Result> {
    try {
      return await change()
    } finally {
      this.#distrust()
    }
  }

  /** Saves under a claim. Nobody else loads or saves the key meanwhile, so the cache gets the last saved value. */
  async #save(
    key: string,
    entry: NewEntry,
    save: Save<Value>,
    { signal, fence }: WriteOptions,
  ): Promise<number> {
    const { shared } = this.#parts
    const claim = await this.#claimWrite(key, { signal, fence })
    try {
      const context = { signal: signal ?? new AbortController().signal, token: claim.token }
      await save(key, entry.value as Value, context)
    } catch (error) {
      await shared.giveUp(claim)
      throw error
    }
    return (await shared.put(key, entry, claim)) ?? (await shared.delete(key)).revision
  }

  async #claimWrite(key: string, call: WriteOptions): Promise<KeyClaim> {
    const { world, shared } = this.#parts
    const { waitTimeoutMs } = this.#settings
    const backoff = new Backoff(world.random, writerPollPauses)
    const endMs = world.clock.monotonicMs() + waitTimeoutMs
    while (world.clock.monotonicMs() < endMs) {
      // If the claim's lease ended before the store saw the claim, the next try takes another.
      const claim = await shared.claimWrite(key, call).catch(ifError('lease-not-found'))
      if (claim !== undefined) return claim
      await pause(world, backoff.nextMs(), call.signal, true)
    }
    throw this.#writerTimeout(key)
  }

  #writerTimeout(key: string): AlthingError {
    const message = `timed out after ${this.#settings.waitTimeoutMs} ms waiting for another writer of the cache key "${key}"`
    return refusal('timeout', message, { key })
  }

  #assertOpen(): void {
    if (this.#isClosed) throw this.#closedError()
  }

  #closedError(): AlthingError {
    return refusal('closed', `the cache "${this.name}" was closed`)
  }
}
