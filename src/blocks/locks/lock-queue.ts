import type { LeaseParts } from '../../core/block/store-parts.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import {
  AlthingError,
  invalidArgument,
  isAlthingError,
  withOutcome,
  refusal,
} from '../../core/contracts/errors.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { flattened } from '../../core/base/flattened.ts'
import { WaitLimit, abortedError, pause, untilAborted } from '../../core/contracts/waiting.ts'
import { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { fenceCompare, type Fence } from '../../core/block/fencing.ts'
import { isAbsent, kvsOf } from '../../core/block/key-operations.ts'
import { ArrivalIds } from './arrival-id.ts'
import { AwakeWaiters } from './awake-waiters.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { FollowedView } from './followed-view.ts'
import type { Awaited, Line, Standing } from './line.ts'
import { LineReads } from './line-reads.ts'
import { traceHolder } from './holder-trace.ts'
import { decodeLockEntry, encodeLockEntry, type LockEntry } from './lock-entry.ts'
import { lostError } from '../../core/leases/loss-cause.ts'
import { entryReads, Place } from './place.ts'

export interface LockQueueOptions extends LeaseParts {
  /** More than this many before one: `overloaded`. */
  readonly maxWaiters: number
}

export interface TurnRequest {
  /** The lines to stand in: usually one. All are entered at one revision, and the turn has come when it has come in each. */
  readonly lines: readonly Line[]
  readonly entry: LockEntry
  /** 0: only if it is free now (`timeout` otherwise). */
  readonly waitTimeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** A turn that has come. */
export interface Turn {
  /** One for each line, on one lease. */
  readonly holds: readonly ExclusiveHold[]
  /** What stands in the own keys, or is to stand there when they are written again. */
  readonly entry: LockEntry
  /** In the first line, at revision `asOf`. */
  readonly standing: Standing
  readonly asOf: number
}

/** Bound on what is done for a caller who has left already. The leases end by themselves. */
const cleanupTimeoutMs = 1_000
const watchRetryMs = 100
/**
 * While more callers are entering a semaphore than it has room for, the next ones only write, and share a read of the
 * whole line. Reading for each would hold up the releases behind them. This bounds the work of going through that line.
 */
const maxBurst = 256

/**
 * The waiting lines of locks and semaphores: first come, first served, by the order of the create revisions. Each party watches only what keeps it
 * waiting (for a lock, the one right before it), so that a release wakes one waiter. When that has gone it looks again at the end of the line before it: if it was another
 * waiter that left, the wait goes on behind the next one.
 *
 * Who stands in several lines enters them in one transaction, and so stands in each of them before all who came later: no two can
 * wait for each other.
 */
export class LockQueue {
  readonly #options: LockQueueOptions
  readonly #ids: ArrivalIds
  readonly #reads: LineReads
  readonly #awake = new AwakeWaiters()
  /** The number of callers that are entering each semaphore's line. */
  readonly #entering = new Map<ByteString, number>()

  constructor(options: LockQueueOptions) {
    this.#options = options
    this.#ids = new ArrivalIds(options.world)
    this.#reads = new LineReads(options.store, options.world)
  }

  /** Resolves with the turn. Otherwise rejects, and nothing is left in the line (or, out of reach of the store, nothing after the ttl). */
  async takeTurn(request: TurnRequest): Promise<Turn> {
    const limit = new WaitLimit()
      .endWith(request.signal)
      .endAfter(this.#options.world, request.waitTimeoutMs, () => waitTimedOut(request))
    try {
      limit.throwIfEnded()
      // With no time to wait, the limit ends only the wait itself, not the calls that find out whether one is needed.
      const signal = request.waitTimeoutMs > 0 ? limit.signal : request.signal
      const lease = await this.#keepLease(request.entry.ttlMs, signal, limit)
      try {
        return await this.#waitFor(request, lease, limit, signal)
      } catch (error) {
        throw await this.#leave(lease, error)
      }
    } finally {
      limit.dispose()
    }
  }

  /** The keeper alone looks at the signal: who left while it hands the lease over would leave it to be renewed for ever. */
  async #keepLease(ttlMs: number, signal: AbortSignal | undefined, limit: WaitLimit): Promise<KeptLease> {
    try {
      return await this.#options.keeper.keep(ttlMs, { signal })
    } catch (error) {
      throw isAlthingError(error, 'aborted') && signal === limit.signal ? limit.signal.reason : error
    }
  }

  async #waitFor(
    request: TurnRequest,
    lease: KeptLease,
    limit: WaitLimit,
    signal: AbortSignal | undefined,
  ): Promise<Turn> {
    const places = await untilAborted(this.#enqueue(request, lease), signal, reasonOf(limit))
    const [first] = places
    if (first === undefined) throw invalidArgument('lines', [], 'at least one lock to wait for')
    const isFree = places.every(({ standing }) => standing.waitsFor === undefined)
    const free = isFree ? await this.#takeFree(request.entry, places) : undefined
    if (free === undefined) limit.endWith(lease.lost, ({ reason }) => placeLost(whatOf(request), reason))
    const entry = free ?? (await this.#waitInLines(request, places, limit))
    // The grant of the turn says nothing about the own lease, which may have run out meanwhile.
    if (!lease.isValid) throw placeLost(whatOf(request), lease.lost.reason)
    return {
      holds: places.map(({ line, fence }) => this.#hold(line, fence, lease, places.length > 1)),
      entry,
      standing: first.standing,
      asOf: first.revision,
    }
  }

  /**
   * A turn that only a later read has shown must be written: another waiter may have seen this one waiting, and sleeps
   * until its key changes. `undefined` if the limit has changed since.
   */
  async #takeFree(entry: LockEntry, places: readonly Place[]): Promise<LockEntry | undefined> {
    if (places.every(({ line, revision, fence }) => !line.areManyServed || revision === fence.token))
      return entry
    const held = { ...entry, heldSinceMs: this.#options.world.clock.wallMs() }
    return (await this.#confirm(held, places)) ? held : undefined
  }

  #hold(line: Line, fence: Fence, lease: KeptLease, sharesLease: boolean): ExclusiveHold {
    return new ExclusiveHold({
      ...this.#options,
      fence,
      lease,
      sharesLease,
      what: line.what,
      takenAway: (value) => forcedReason(value),
    })
  }

  async #enqueue(request: TurnRequest, lease: KeptLease): Promise<readonly Place[]> {
    const [line] = request.lines
    if (line?.room === undefined) return await this.#enter(request, lease, false)
    const { key } = line.span
    const others = this.#entering.get(key) ?? 0
    this.#entering.set(key, others + 1)
    try {
      return await this.#enter(request, lease, others > line.room && others < maxBurst)
    } finally {
      const left = (this.#entering.get(key) as number) - 1
      if (left > 0) this.#entering.set(key, left)
      else this.#entering.delete(key)
    }
  }

  async #enter(request: TurnRequest, lease: KeptLease, isInBurst: boolean): Promise<readonly Place[]> {
    const { store } = this.#options
    const value = encodeLockEntry(request.entry)
    const keys = request.lines.map((line) => line.keyOf(this.#ids.next()))
    const reads = request.lines.map((line) => (isInBurst ? [] : entryReads(line)))
    const reply = await store.txn({
      compare: keys.map((key) => isAbsent(key)),
      then: [
        ...flattened(reads, (each) => each),
        ...keys.map((key) => ({ op: 'put', key, value, lease: lease.id }) as const),
      ],
    })
    if (!reply.succeeded) {
      throw refusal('internal', 'the randomly generated key for this lock request already exists; try again')
    }
    let at = 0
    const entering = request.lines.map(async (line, i) => {
      const found = reply.replies.slice(at, (at += reads[i]?.length ?? 0))
      const fence = { key: keys[i] as ByteString, token: reply.revision }
      return isInBurst
        ? await Place.enterUnread(store, line, fence, await this.#reads.together(line))
        : await Place.enter(store, line, fence, found)
    })
    const places = await Promise.all(entering)
    for (const { lastName } of places) if (lastName !== undefined) this.#ids.saw(lastName)
    return places
  }

  async #waitInLines(request: TurnRequest, places: readonly Place[], limit: WaitLimit): Promise<LockEntry> {
    for (const place of places) await untilAborted(this.#assertRoom(place), limit.signal, reasonOf(limit))
    if (request.waitTimeoutMs === 0) throw waitTimedOut(request)
    const taken = places.find(({ standing }) => standing.waitsFor !== undefined)
    const tracing = taken && traceHolder(this.#options, taken.line.span, taken.fence.key)
    try {
      for (;;) {
        // A turn that has come in one line does not go away while that of another is waited for.
        for (const place of places) await this.#waitUntilTurn(place, limit)
        const entry = { ...request.entry, heldSinceMs: this.#options.world.clock.wallMs() }
        const isSettled = places.every(({ standing }) => standing.compare.length === 0)
        if (!isSettled && !(await this.#confirm(entry, places))) continue
        const earlier = places.flatMap((place) => this.#awake.before(place))
        if (earlier.length > 0) await untilAborted(Promise.all(earlier), limit.signal, reasonOf(limit))
        return entry
      }
    } finally {
      for (const place of places) this.#awake.delete(place)
      tracing?.cancel()
    }
  }

  async #assertRoom(place: Place): Promise<void> {
    const { maxWaiters } = this.#options
    const ahead = await place.turnsAhead(maxWaiters)
    if (ahead > maxWaiters) throw tooManyWaiters(place.line.what, ahead)
  }

  async #waitUntilTurn(place: Place, limit: WaitLimit): Promise<void> {
    for (;;) {
      const { waitsFor } = place.standing
      if (waitsFor === undefined) return
      const followed = place.follow()
      this.#awake.delete(place)
      const seen = await this.#waitUntilOver(waitsFor, place.revision + 1, limit.signal, followed)
      this.#awake.add(place)
      const isOver = seen !== 'nothing'
      limit.throwIfEnded()
      if (isOver && waitsFor.isLast === true) place.takeTurn()
      else if (seen !== 'event' || followed === undefined || !place.judge(followed.sighting))
        await untilAborted(this.#look(place), limit.signal, reasonOf(limit))
    }
  }

  async #look(place: Place): Promise<void> {
    await place.look(place.line.areManyServed ? await this.#reads.together(place.line) : undefined)
  }

  /** Resolves with what ended the wait: the awaited event, a resync without any key, or nothing known, as when the watch breaks. */
  async #waitUntilOver(
    awaited: Awaited,
    fromRevision: number,
    signal: AbortSignal,
    followed: FollowedView | undefined,
  ): Promise<'event' | 'no-keys' | 'nothing'> {
    const { store, world } = this.#options
    const { key, end, isOver } = awaited
    const watch = store.watch({ key, ...(end === undefined ? {} : { end }), fromRevision, signal })
    try {
      for await (const batch of watch) {
        if (batch.kind === 'resync') return batch.kvs.length === 0 ? 'no-keys' : 'nothing'
        if (batch.kind !== 'events') continue
        followed?.apply(batch.events)
        if (batch.events.some(isOver)) return 'event'
      }
    } catch (error) {
      if (signal.aborted) return 'nothing'
      if (isAlthingError(error, 'closed')) throw error
      reportFailure(world, 'could not watch a lock for its release; retrying', error)
      await pause(world, watchRetryMs, signal)
    } finally {
      watch.close()
    }
    return 'nothing'
  }

  /**
   * Takes a turn that rests on more than the line, and writes since when it is held. False when what the turn rests on
   * (a semaphore's limit) has changed: then the lines have been read anew.
   */
  async #confirm(entry: LockEntry, places: readonly Place[]): Promise<boolean> {
    const { store } = this.#options
    const value = encodeLockEntry(entry)
    const conditions = places.flatMap(({ standing }) => standing.compare)
    const reply = await store.txn({
      compare: [...places.map(({ fence }) => fenceCompare(fence)), ...conditions],
      then: places.map(({ fence }) => ({ op: 'put', key: fence.key, value, lease: 'keep' })),
      else: places.map(({ fence }) => ({ op: 'range', key: fence.key, keysOnly: true })),
    })
    if (reply.succeeded) return true
    for (const [i, { line, fence }] of places.entries())
      if (kvsOf(reply, i)[0]?.createRevision !== fence.token) throw placeLost(line.what, undefined)
    await Promise.all(places.map((place) => place.look()))
    return false
  }

  /** Takes the own key out of the line. Once that is done it is certain that the call left nothing, whatever it met before. */
  async #leave(lease: KeptLease, error: unknown): Promise<unknown> {
    try {
      await lease.release({ timeoutMs: cleanupTimeoutMs })
      return isAlthingError(error) ? withOutcome(error, 'none') : error
    } catch (failure) {
      this.#options.world.logger.log(
        'debug',
        'could not leave the wait queue of a lock; the entry will expire with its lease',
        {
          error: String(failure),
        },
      )
      return error
    }
  }
}

function whatOf({ lines }: TurnRequest): string {
  return lines.map(({ what }) => what).join(', ')
}

/** The reasons of a {@link WaitLimit} are the errors to throw. */
function reasonOf(limit: WaitLimit): (signal: AbortSignal) => unknown {
  return (signal) => (signal === limit.signal ? signal.reason : abortedError(signal))
}

function forcedReason(value: Uint8Array): string | undefined {
  const forced = decodeLockEntry(value)?.forced
  return forced === undefined ? undefined : `released by force by ${forced.by}: ${forced.reason}`
}

export function waitTimedOut({
  lines,
  waitTimeoutMs,
}: Pick<TurnRequest, 'lines' | 'waitTimeoutMs'>): AlthingError {
  const [first] = lines
  const names = lines.map(({ name }) => name)
  return refusal(
    'timeout',
    `${lines.map(({ what }) => what).join(', ')} ${lines.length > 1 ? 'were not all' : 'was not'} free within ${waitTimeoutMs} ms; ` +
      `explain("${first?.name}") tells who holds it`,
    { name: first?.name, waitTimeoutMs, ...(names.length > 1 ? { names } : {}) },
  )
}

function tooManyWaiters(what: string, waiters: number): AlthingError {
  return refusal('overloaded', `${what} already has ${waiters} waiters; retry later`, { what, waiters })
}

function placeLost(what: string, cause: unknown): AlthingError {
  const why = isAlthingError(cause) ? cause.message : 'its key is gone from the store'
  return lostError('removed', `lost the place in the wait queue of ${what}: ${why}`, {
    what,
    ...(isAlthingError(cause) ? cause.details : {}),
  })
}
