import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { currentTrace } from '../../core/contracts/tracing.ts'
import type { Duration } from '../../core/base/duration.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { leaseTtlMs, shortText } from '../../core/block/names.ts'
import { Service, serviceOptionNames, type ServiceOptions, withoutParts } from '../../core/block/service.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Hold } from './hold-types.ts'
import type { WaitQueue } from './wait-queue.ts'
import type { LockEntry } from './lock-entry.ts'
import { LockQueue, type Turn, type TurnRequest } from './lock-queue.ts'

export interface TurnTakerOptions extends ServiceOptions {
  /**
   * The maximum number of waiters per name, from 0 to 1,000,000. Further calls fail with `overloaded`. Default 1,000.
   */
  readonly maxWaiters?: number
}

/** Options for acquiring a lock or semaphore. */
export interface TurnOptions {
  /**
   * The lease's TTL. It is renewed every third of this time. A shorter TTL recovers sooner from a dead
   * holder, but tolerates shorter store outages. Default `'30s'`.
   */
  readonly ttl?: Duration
  /** How long to wait before failing with `timeout`. Default `'1m'`. */
  readonly waitTimeout?: Duration
  /** Cancels the wait. The call then rejects with `aborted`. */
  readonly signal?: AbortSignal
  /** The holder's name, shown by `explain`. 1 to 256 characters. */
  readonly owner?: string
  /** A description of the holder's work, shown by `explain`. At most 512 characters. */
  readonly note?: string
  /** A trace id, shown by `explain`. At most 128 characters. */
  readonly traceId?: string
}

export const turnDefaults = { ttl: '30s', waitTimeout: '1m', maxWaiters: 1_000 } as const

export const turnNames = ['ttl', 'waitTimeout', 'signal', 'owner', 'note', 'traceId']

/**
 * The base class of the lock and semaphore services. It builds requests, waits for their turn, and tracks the holds.
 */
export abstract class TurnTaker extends Service {
  readonly #queue: LockQueue

  constructor(
    block: string,
    requirements: Requirements,
    options: TurnTakerOptions,
    handles: readonly { readonly prototype: object }[],
  ) {
    super(block, requirements, options, handles)
    assertKnownOptions(withoutParts(options), [...serviceOptionNames, 'maxWaiters'])
    const { store, world, keeper } = this
    const maxWaiters = wholeNumber('maxWaiters', options.maxWaiters ?? turnDefaults.maxWaiters, 0, 1_000_000)
    this.#queue = new LockQueue({ store, world, keeper, maxWaiters })
  }

  protected request(queues: readonly WaitQueue[], options: TurnOptions, waitTimeoutMs: number): TurnRequest {
    this.assertOpen()
    const owner = shortText('owner', options.owner, 256)
    if (owner === '') throw invalidArgument('owner', owner, '1..256 characters')
    const note = shortText('note', options.note, 512)
    const trace = currentTrace()
    const traceId = shortText('traceId', options.traceId, 128) ?? trace?.traceId
    const entry: LockEntry = {
      owner,
      note,
      traceId,
      program: trace?.program,
      ttlMs: leaseTtlMs('ttl', options.ttl ?? turnDefaults.ttl),
      queuedAtMs: this.world.clock.wallMs(),
    }
    return { queues, entry, waitTimeoutMs, signal: options.signal }
  }

  protected async take(request: TurnRequest): Promise<Turn> {
    try {
      const turn = await this.whileOpen(request.signal, (signal) =>
        this.#queue.takeTurn({ ...request, signal }),
      )
      for (const hold of turn.holds) this.held.set(hold, () => hold.release())
      return turn
    } catch (error) {
      throw this.#withDeadlockHint(error, request)
    }
  }

  /** Call it for released holds, so that `close` does not release them again. */
  protected forget(holds: readonly ExclusiveHold[]): void {
    for (const hold of holds) this.held.delete(hold)
  }

  /** Runs `body`, then releases the hold. Throws `lost` if the hold had ended before `body` did. */
  protected async runUnder<H extends Hold, T>(
    what: string,
    hold: H,
    body: (hold: H) => T | Promise<T>,
  ): Promise<T> {
    try {
      const result = await body(hold)
      if (!hold.isHeld) throw lostDuringWork(what, hold)
      return result
    } finally {
      await this.#releaseQuietly(hold, what)
    }
  }

  /** A failed release does not fail the finished work, since the lease's expiry frees the lock. */
  async #releaseQuietly(hold: Hold, what: string): Promise<void> {
    try {
      await hold.release()
    } catch (error) {
      this.world.logger.log('warn', 'could not release a lock or permit; it will expire with its lease', {
        what,
        error: String(error),
      })
    }
  }

  /** Adds a hint to a timeout if this service itself holds the lock, because that is often a deadlock. */
  #withDeadlockHint(error: unknown, { queues }: TurnRequest): unknown {
    if (!isAlthingError(error, 'timeout') || error.details?.['waitTimeoutMs'] === 0) return error
    const keys = ([...this.held.keys()] as ExclusiveHold[]).map(({ fence }) => fence.key)
    const heldHere = queues.filter(({ span }) => keys.some((key) => key.startsWith(span.key)))
    if (heldHere.length === 0) return error
    const names = heldHere.map(({ what }) => what).join(', ')
    return new AlthingError(
      'timeout',
      `${error.message}; ${names} is held by this service itself, ` +
        'so the caller may be waiting for its own release',
      {
        outcome: error.outcome ?? 'none',
        details: { ...error.details, heldHere: heldHere.map(({ name }) => name) },
      },
    )
  }
}

export function waitOf(options: TurnOptions): number {
  return durationArgument('waitTimeout', options.waitTimeout ?? turnDefaults.waitTimeout)
}

/** Returns `null` if `take`, called with a timeout of 0, would have had to wait. */
export async function orNullIfTaken<T>(take: () => Promise<T | null>): Promise<T | null> {
  try {
    return await take()
  } catch (error) {
    if (isAlthingError(error, 'timeout') && error.details?.['waitTimeoutMs'] === 0) return null
    throw error
  }
}

/** The error for work that may have overlapped with another holder's. */
function lostDuringWork(what: string, hold: Hold): unknown {
  if (hold.lost.aborted) return hold.lost.reason
  return refusal('lost', `${what} was lost before the work under it finished`, { what, token: hold.token })
}

/** The arguments of `with` after the name: a callback, or options followed by a callback. */
export type WithArguments<Options, Held, T> =
  [body: (held: Held) => T | Promise<T>] | [options: Options, body: (held: Held) => T | Promise<T>]
