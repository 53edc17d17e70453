// A flight fetches one cache key for all callers in this process that miss it at the same time (single flight). It
// reads the shared level, which is in the store. A claim there lets only one process load from the source.
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { AdmissionQueue } from '../../core/admission/admission-queue.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { LazySignal } from '../../core/base/lazy-signal.ts'
import { maskedPath } from '../../core/base/masking.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { isAbortOf, logUserError } from '../../core/contracts/log-user-error.ts'
import { asStored, valueDialects } from '../../core/contracts/values.ts'
import { settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { isMissingKey } from '../../core/encryption/key-check.ts'
import { segmentOf } from './cache-keys.ts'
import { type CacheSettings, keptAs, newEntry } from './cache-settings.ts'
import type { KeepOptions, Load, LoadContext } from './cache-types.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { LocalEntries, LocalEntry } from './local-entries.ts'
import type { KeyClaim, NewEntry, SharedLevel } from './shared-entries.ts'
import type { FoundEntry, Reading } from './stored-entries.ts'
import type { StoreWait } from './store-wait.ts'
import type { UnsavedWrites } from './unsaved-writes.ts'
import type { UnsentInvalidations } from './unsent-invalidations.ts'
import type { WrappedFunction } from './wrapped-function.ts'
import { isUnanswered } from '../../core/contracts/store-health.ts'

export interface Fetched<Value> {
  readonly value: Value | undefined
  readonly from: 'shared' | 'load' | 'nowhere'
  /** True if the value should be reloaded in the background. */
  readonly isDue?: boolean
  /** True if the value is past its TTL. */
  readonly isStale?: boolean
}

export interface FlightParts<Value> {
  readonly name: string
  readonly world: World
  readonly settings: CacheSettings<Value>
  readonly feed: ChangeFeed
  readonly shared: SharedLevel<Value>
  readonly local: LocalEntries<Value>
  readonly unsent: UnsentInvalidations
  readonly unsaved: UnsavedWrites
  readonly wait: StoreWait
  readonly wrapped: WrappedFunction
  readonly counts: Record<'loads' | 'loadsAlone' | 'loadsFailed', number>
}

export interface FlightRequest<Value> {
  readonly key: string
  readonly load: Load<Value | undefined> | undefined
  readonly keep: KeepOptions
  /** True for a background reload. No caller waits for it, and it gives way if another process is loading. */
  readonly isRefresh: boolean
}

interface Loading<Value> {
  /** Absent if the shared level, or another process's load, took too long. */
  readonly claim?: KeyClaim
  /** The expired entry, which may be served if the load fails. */
  readonly former?: LocalEntry<Value> | undefined
}

const pollPauses = { minMs: 100, maxMs: 1_000 }
/** After a failed load, the stale value is served for this long before the source is tried again. */
const retryAfterFailureMs = 1_000
const maxOverdueKeys = 1_000

const isFetched = <Value>(end: Fetched<Value> | Loading<Value>): end is Fetched<Value> => 'from' in end

/** Makes an entry count as long expired, so that a load replaces it. It has another schema or wrapped function. */
function unusable<Value>(found: FoundEntry<Value>): FoundEntry<Value> {
  return { ...found, value: undefined, ageMs: Infinity }
}

//     read --the store has it-------------------------------------> serve
//       |---another loads it--> wait for a change, and read again
//       |---claimed-----------> load --> keep in both levels -----> serve
//       '---waited too long---> load --> keep in this process ----> serve
export class Flight<Value> {
  readonly isRefresh: boolean
  readonly result: Promise<Fetched<Value>>
  readonly #parts: FlightParts<Value>
  readonly #request: FlightRequest<Value>
  readonly #canLoad: boolean
  readonly #loads: AdmissionQueue | undefined
  readonly #stopped = new LazySignal()
  readonly #startedMs: number
  /** The cache's keys whose current load has outlasted `loadWait`. It may hang, so nobody waits that long again. */
  readonly #overdue: Set<string>
  /** How many loads of other processes ended without a value while this flight waited. */
  #emptyLoads = 0
  #callerCount = 0
  #loading: { readonly sinceMs: number; readonly closed: PromiseWithResolvers<never> } | undefined
  /** True once later callers must not join, because the entry has changed. */
  #isOutdated = false
  /** True once the value must not be kept in memory either. */
  #isDoubtful = false
  /** Whether the entry has changed since the last read began. */
  #hasChanged = false
  /** Set only while the flight waits for another process's load. */
  #changed: PromiseWithResolvers<void> | undefined
  #changedRevision = 0
  /** Like `#changedRevision`, but only since the last read began. */
  #changedDuringRead = 0

  constructor(
    parts: FlightParts<Value>,
    request: FlightRequest<Value>,
    loads: AdmissionQueue | undefined,
    overdue: Set<string>,
  ) {
    this.#overdue = overdue
    this.#loads = loads
    this.#parts = parts
    this.#request = request
    this.#canLoad = request.load !== undefined
    this.isRefresh = request.isRefresh
    this.#startedMs = this.#nowMs()
    this.result = this.#run()
  }

  /** Whether a new caller may join: the flight must be current, and able to load if the caller can. */
  canBeJoined(canLoad: boolean): boolean {
    if (this.isRefresh || this.#isOutdated || this.#stopped.fired) return false
    const { feed, settings } = this.#parts
    // The load may never end. Later callers wait for it in a new flight, which can give up.
    if (this.#loading && this.#nowMs() - this.#loading.sinceMs > settings.waitTimeoutMs) return false
    const knownAtMs = Math.max(this.#startedMs, feed.completeAtMs)
    return (this.#canLoad || !canLoad) && this.#nowMs() - knownAtMs <= settings.maxStaleMs
  }

  /** Waits for the result until the signal fires. The load is aborted when its last caller has left. */
  join(signal: AbortSignal | undefined): Promise<Fetched<Value>> {
    this.#callerCount++
    if (signal === undefined) return this.result
    return untilAborted(this.result, signal).finally(() => {
      if (--this.#callerCount === 0 && signal.aborted) this.#stopped.abort(undefined)
    })
  }

  /** Fails the flight's callers, and frees the key without waiting for the load. */
  close(reason: Error): void {
    this.#loading?.closed.reject(reason)
    this.#stopped.abort(reason)
  }

  /** Reports a change of the entry at this revision, or without one, that another load ended without a value. */
  changed(revision = 0): void {
    this.#overdue.delete(this.#request.key)
    if (revision === 0) this.#emptyLoads++
    this.#changedRevision = Math.max(this.#changedRevision, revision)
    this.#changedDuringRead = Math.max(this.#changedDuringRead, revision)
    if (this.#loading !== undefined) this.#isOutdated = true
    this.#hasChanged = true
    this.#changed?.resolve()
  }

  /** Reports a write whose outcome is unknown. It may still take effect, so this flight's value is not cached. */
  doubt(): void {
    this.#isOutdated = true
    this.#isDoubtful = true
  }

  async #run(): Promise<Fetched<Value>> {
    const { key } = this.#request
    const skipsShared = this.#parts.wait.isAway || this.#parts.unsent.covers(key)
    // The shared level would refuse an invalid key, so this does too.
    if (skipsShared) segmentOf(key)
    const outcome = skipsShared ? {} : await this.#readOrClaim()
    if (isFetched(outcome)) return outcome
    const { claim } = outcome
    const unsaved = claim?.unsavedJob ? await this.#unsavedEntry(claim, claim.unsavedJob) : undefined
    return await this.#load(outcome, unsaved ? () => unsaved.value as Value : this.#request.load)
  }

  /** Reads a write-behind value from the job that has yet to save it, since the source would return an older one. */
  async #unsavedEntry(claim: KeyClaim, job: string): Promise<NewEntry | undefined> {
    const { shared, unsaved } = this.#parts
    try {
      const entry = await unsaved.entryOf(job, { signal: this.#stopped.signal })
      if (entry === undefined) await shared.unmark(claim.key, job)
      return entry
    } catch (error) {
      await this.#giveUp(claim)
      throw error
    }
  }

  /**
   * Reads the shared level until it has a usable value, or this process has the claim to load one. While another
   * process has the claim, it waits for a change and reads again. It returns `{}` if the wait or the store fails.
   */
  async #readOrClaim(): Promise<Fetched<Value> | Loading<Value>> {
    const { world, settings, feed, shared, local, wrapped, unsaved } = this.#parts
    const { key, isRefresh } = this.#request
    let endMs = this.#startedMs + settings.waitTimeoutMs
    const backoff = new Backoff(world.random, pollPauses)
    let former: LocalEntry<Value> | undefined
    try {
      let canClaim = this.#canLoad && !isRefresh && shared.expectsMiss === true
      while (this.#nowMs() < endMs) {
        const asOfMs = this.#nowMs()
        const epoch = feed.epoch
        const timeoutMs = Math.ceil(endMs - asOfMs)
        this.#hasChanged = false
        this.#changedDuringRead = 0
        const reading: KeyClaim | Reading<Value> = canClaim
          ? await this.#claim(former?.revision ?? 0, timeoutMs)
          : await this.#read(timeoutMs)
        if ('token' in reading) {
          this.#overdue.delete(key)
          if (reading.lease.isValid) return { claim: reading, former }
          // The reply took so long that the claim may have expired.
          await this.#giveUp(reading)
          continue
        }
        const { isTaken } = reading
        const found = reading.found && settings.parse ? await this.#parsed(reading.found) : reading.found
        former = found && local.entryOf(wrapped.disowns(found) ? unusable(found) : found, asOfMs, epoch)
        // The entry may have changed while the reply was in transit.
        const isOutdated: boolean = reading.revision < this.#changedDuringRead
        canClaim = this.#canLoad && !isOutdated
        if (isOutdated) continue
        unsaved.note(key, found?.isUnsaved === true)
        const served = former && this.#serveIfUsable(former)
        if (served !== undefined) return served
        if (!this.#canLoad || (isTaken && isRefresh)) return { value: undefined, from: 'nowhere' }
        if (!isTaken) continue
        const pauseMs = backoff.nextMs()
        endMs = this.#extendedDeadline(endMs, pauseMs)
        await this.#nextChange(Math.min(pauseMs, endMs - this.#nowMs()))
      }
    } catch (error) {
      this.#stopped.signal.throwIfAborted()
      const mayGoOnWithoutStore = this.#canLoad || (settings.isStoreOptional && isUnanswered(error))
      if (!mayGoOnWithoutStore || isAlthingError(error, 'invalid-argument')) throw error
      // The entry may be a write-behind value, and the source's an older one.
      if (isMissingKey(error) && (unsaved.mayExist || (await unsaved.findOut()))) throw error
      reportFailure(world, 'could not use the shared cache; calling the loader', error)
    }
    return {}
  }

  async #parsed(found: FoundEntry<Value>): Promise<FoundEntry<Value>> {
    try {
      return { ...found, value: await this.#parts.settings.parse?.(found.value) }
    } catch {
      return unusable(found)
    }
  }

  /** Extends the wait, up to `loadWait`, since the last read has shown that the other process's claim is alive. */
  #extendedDeadline(endMs: number, pauseMs: number): number {
    const { waitTimeoutMs, loadWaitMs = waitTimeoutMs } = this.#parts.settings
    const { key } = this.#request
    const lastMs = this.#startedMs + loadWaitMs
    // If loads keep failing, processes would otherwise wait for each other in turn.
    if (this.#emptyLoads > 1 || this.#overdue.has(key)) return Math.min(endMs, lastMs)
    const nextMs = this.#nowMs() + pauseMs + waitTimeoutMs
    if (nextMs < lastMs) return nextMs
    if (this.#overdue.size >= maxOverdueKeys) this.#overdue.clear()
    if (loadWaitMs > waitTimeoutMs) this.#overdue.add(key)
    return lastMs
  }

  /** Most flights end with this read. It takes no signal, since creating one costs more than the read. */
  #read(timeoutMs: number): Promise<Reading<Value>> {
    return new Promise((resolve, reject) => {
      this.#stopped.listen(reject)
      const { shared, wait } = this.#parts
      wait.settle(shared.read(this.#request.key, { timeoutMs }), resolve, reject)
    })
  }

  async #claim(seen: number, timeoutMs: number): Promise<KeyClaim | Reading<Value>> {
    const { shared, wait } = this.#parts
    const claiming = shared.claimLoad(this.#request.key, seen, { signal: this.#stopped.signal, timeoutMs })
    try {
      return await wait.for(claiming)
    } catch (error) {
      // Give up a claim that succeeds late, or others would wait for it.
      claiming.then((late) => ('token' in late ? shared.giveUp(late) : undefined)).catch(() => {})
      throw error
    }
  }

  async #giveUp(claim: KeyClaim | undefined): Promise<void> {
    const { shared, wait } = this.#parts
    if (claim !== undefined) await wait.for(shared.giveUp(claim)).catch(() => {})
  }

  #serveIfUsable(entry: LocalEntry<Value>): Fetched<Value> | undefined {
    const nowMs = this.#nowMs()
    const isDue = this.#canLoad && nowMs >= entry.refreshAtMs
    if (nowMs >= (this.#canLoad ? entry.staleUntilMs : entry.freshUntilMs)) return undefined
    if (isDue && this.#request.isRefresh) return undefined
    if (!isDue) this.#overdue.delete(this.#request.key)
    this.#putLocally(entry)
    return { value: entry.value, from: 'shared', isDue, isStale: nowMs >= entry.freshUntilMs }
  }

  async #nextChange(withinMs: number): Promise<void> {
    const { signal } = this.#stopped
    this.#changed = Promise.withResolvers()
    if (this.#hasChanged) this.#changed.resolve()
    await settledWithin(this.#parts.world, untilAborted(this.#changed.promise, signal), withinMs)
    if (signal.aborted) throw signal.reason
  }

  /** Calls the source, and caches its value. Without a claim, the value is kept only in this process. */
  async #load({ claim, former }: Loading<Value>, load?: Load<Value | undefined>): Promise<Fetched<Value>> {
    const { name, world, settings, counts, wrapped, unsaved } = this.#parts
    const { key, isRefresh } = this.#request
    if (load === undefined || (isRefresh && claim === undefined)) return { value: undefined, from: 'nowhere' }
    if (claim === undefined && unsaved.keys.has(key)) {
      const message = `the store does not answer, and holds an unsaved value of the cache "${name}"`
      throw refusal('unavailable', message, { key })
    }
    let keep = this.#request.keep
    const startedMs = this.#nowMs()
    const { signal } = this.#stopped
    const closed = Promise.withResolvers<never>()
    closed.promise.catch(() => {})
    this.#loading = { sinceMs: startedMs, closed }
    let heedsSignal = false
    const context: LoadContext = {
      get signal() {
        heedsSignal = true
        return signal
      },
      token: claim?.token,
      keep: (options) => {
        assertKnownOptions(options, ['ttl', 'tags'])
        keep = keptAs(keep, options)
      },
    }
    counts.loads++
    if (claim === undefined) counts.loadsAlone++
    let stored: Value | undefined
    let value: Value | undefined
    try {
      stored = await Promise.race([this.#admitted(() => load(key, context)), closed.promise])
      // A load that saw its signal fire may have returned a part of the value, or nothing.
      if (heedsSignal) signal.throwIfAborted()
      stored = asStored(stored, valueDialects.internal)
      value = settings.parse === undefined ? stored : await settings.parse(stored)
    } catch (error) {
      counts.loadsFailed++
      return await this.#failed(error, { claim, former })
    }
    await this.#keep(value, newEntry(world, settings, stored, keep, wrapped.stamp), claim, startedMs)
    return { value, from: 'load' }
  }

  async #failed(error: unknown, { claim, former }: Loading<Value>): Promise<Fetched<Value>> {
    const { name, world } = this.#parts
    const fallback = this.#staleFallback({ former, claim })
    await this.#giveUp(claim)
    const reachesNoCaller = fallback !== undefined || (this.#callerCount === 0 && !this.isRefresh)
    const message = "a cache's load function threw; any waiting callers get the stale value"
    if (reachesNoCaller && !isAbortOf(this.#stopped.signal, error))
      logUserError(world, 'warn', message, error, { cache: name, key: maskedPath(this.#request.key) })
    if (fallback !== undefined) return fallback
    throw error
  }

  /** Runs a load within `maxLoads`. */
  async #admitted<T>(load: () => T): Promise<Awaited<T>> {
    const loads = this.#loads
    if (loads === undefined) return await load()
    // Refreshes and misses count as two callers, so that the queue serves them in turns.
    if (!loads.tryEnter())
      await new Promise<void>((start, refuse) => {
        const { signal } = this.#stopped
        const ticket = loads.wait({ caller: this.isRefresh, start, refuse })
        signal.addEventListener('abort', () => {
          if (ticket !== undefined && loads.abandon(ticket)) refuse(signal.reason)
        })
      })
    try {
      this.#stopped.signal.throwIfAborted()
      return await load()
    } finally {
      loads.leave()
    }
  }

  /** Returns the stale value, if it may be served in place of one that could not be loaded. */
  #staleFallback({ former, claim }: Loading<Value>): Fetched<Value> | undefined {
    const { local, settings } = this.#parts
    const nowMs = this.#nowMs()
    const isOutdated = claim === undefined || this.#changedRevision > claim.revision
    if (former === undefined || isOutdated || local.stalenessMs(former, nowMs) > settings.maxStaleMs)
      return undefined
    const untilMs = Math.max(former.graceUntilMs, former.staleUntilMs)
    if (nowMs >= untilMs) return undefined
    const retryAtMs = Math.min(untilMs, nowMs + retryAfterFailureMs)
    this.#putLocally({ ...former, refreshAtMs: retryAtMs, staleUntilMs: retryAtMs })
    return { value: former.value, from: 'load', isStale: true }
  }

  /** Stores a loaded value in the shared cache and in memory, unless the key has changed since the load began. */
  async #keep(
    value: Value | undefined,
    entry: NewEntry,
    claim: KeyClaim | undefined,
    startedMs: number,
  ): Promise<void> {
    const { world, settings, feed, shared, local, wait } = this.#parts
    const { key } = this.#request
    const asOfMs = this.#nowMs()
    const epoch = feed.epoch
    const found = { value, ageMs: 0, ttlMs: entry.ttlMs }
    const keepInMemoryOnly = (): void => {
      if (this.#changedRevision === 0 && !this.#isDoubtful) local.putAlone(key, value, entry.ttlMs, startedMs)
    }
    if (entry.ttlMs < 1) return await this.#giveUp(claim)
    if (claim === undefined) return keepInMemoryOnly()
    try {
      const revision = await wait.for(shared.put(key, entry, claim))
      if (revision !== undefined && revision >= this.#changedRevision)
        this.#putLocally(local.entryOf({ ...found, revision }, asOfMs, epoch))
    } catch (error) {
      if (isAlthingError(error, 'invalid-argument')) throw error
      const message = 'could not store a loaded value in the cache; the caller still gets the value'
      if (settings.isStoreOptional && isUnanswered(error)) {
        reportFailure(world, message, error)
        keepInMemoryOnly()
      } else world.logger.log('warn', message, { key: maskedPath(key), error: String(error) })
    }
  }

  #putLocally(entry: LocalEntry<Value>): void {
    if (!this.#isDoubtful) this.#parts.local.put(this.#request.key, entry)
  }

  #nowMs(): number {
    return this.#parts.world.clock.monotonicMs()
  }
}
