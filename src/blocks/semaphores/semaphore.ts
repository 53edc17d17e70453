import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import type { ForceReleaseOptions } from '../locks/forced-release.ts'
import type { WaitQueue } from '../locks/wait-queue.ts'
import type { TurnRequest } from '../locks/lock-queue.ts'
import { joinReads, joinView } from '../locks/place.ts'
import {
  orNullIfTaken,
  turnDefaults,
  TurnTaker,
  type TurnTakerOptions,
  waitOf,
  type WithArguments,
  turnNames,
} from '../locks/turn-taker.ts'
import { PermitHandle } from './permit-handle.ts'
import type { PermitEntry } from './semaphore-entry.ts'
import { semaphoreWaitQueue, stateOf } from './semaphore-wait-queue.ts'
import { maxLimit, SemaphoreOverview, type SetLimitOptions } from './semaphore-overview.ts'
import type {
  ForcedPermitRelease,
  LimitChange,
  Permit,
  PermitOptions,
  SemaphoreExplanation,
} from './semaphore-types.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { type Listing, listing } from '../../core/contracts/listing.ts'
import type { CallOptions } from '../../core/contracts/store.ts'

/** The guarantees that this block requires of the engine. */
export const semaphoreRequirements: Requirements = {
  recipe: 'semaphore',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

/** The default values of the options. */
export const semaphoreDefaults = { permits: 1, ...turnDefaults } as const

export type SemaphoreServiceOptions = TurnTakerOptions

/**
 * Fair distributed semaphores, which limit concurrency across all processes that share a store. Requests are
 * served in arrival order, so large ones do not starve. A dead holder's permits are freed within its TTL.
 */
export class SemaphoreService extends TurnTaker {
  readonly #overview: SemaphoreOverview

  constructor(options: SemaphoreServiceOptions) {
    super('semaphores', semaphoreRequirements, options, [PermitHandle])
    this.#overview = new SemaphoreOverview(this.store, this.world)
  }

  /**
   * Waits for permits. Their lease is renewed until you release them.
   * @throws `timeout` after `waitTimeout`, `overloaded` if too many are waiting, `conflict` if callers
   * disagree on the limit, `not-found` if no limit is set, `invalid-argument` if `permits` exceeds it, `lost`
   * or `aborted`.
   *
   * @example
   * ```ts
   * const permit = await althing.semaphores.acquire('exports', { limit: 3 })
   * await permit.release()
   * ```
   */
  async acquire(name: string, options: PermitOptions = {}): Promise<Permit> {
    return await this.#acquire(this.#request(name, options, waitOf(options)), name)
  }

  /** Like {@link acquire}, but returns `null` instead of waiting if the permits are taken or others are waiting. */
  async tryAcquire(name: string, options: Omit<PermitOptions, 'waitTimeout'> = {}): Promise<Permit | null> {
    const request = this.#request(name, options, 0)
    return await orNullIfTaken(async () =>
      (await this.#isTaken(request)) ? null : await this.#acquire(request, name),
    )
  }

  /** Runs `body` while holding one permit, then releases it. The semaphore must already have a limit. */
  with<T>(name: string, body: (permit: Permit) => T | Promise<T>): Promise<T>
  /**
   * Runs `body` while holding permits, then releases them. `body` should stop if `permit.lost` fires.
   * @throws `lost` if the permits were lost before `body` ended, and the errors of {@link acquire}.
   *
   * @example
   * ```ts
   * await althing.semaphores.with('partner-api', { limit: 5 }, () => fetch('https://example.com'))
   * ```
   */
  with<T>(name: string, options: PermitOptions, body: (permit: Permit) => T | Promise<T>): Promise<T>
  async with<T>(name: string, ...rest: WithArguments<PermitOptions, Permit, T>): Promise<T> {
    const [options, body] = rest.length === 1 ? [{}, rest[0]] : rest
    return await this.runUnder(`semaphore "${name}"`, await this.acquire(name, options), body)
  }

  /** Returns a semaphore's limit, holders and waiters. */
  async explain(name: string, options: CallOptions = {}): Promise<SemaphoreExplanation> {
    options = callOptions(options)
    this.assertOpen()
    return await this.#overview.explain(name, options)
  }

  /** Lists the semaphores that have holders, waiters or a stored limit, sorted by name. */
  list(options: CallOptions = {}): Listing<SemaphoreExplanation> {
    return listing(async () => {
      options = callOptions(options)
      this.assertOpen()
      return await this.#overview.list(options)
    })
  }

  /**
   * Overrides the limit for all processes; `null` removes the override. Holders keep their permits, and waiters that
   * need more than the new limit fail with `invalid-argument`. An audit record is kept for 30 days.
   * @throws `conflict` if the limit was changed concurrently.
   */
  async setLimit(name: string, limit: number | null, options: SetLimitOptions): Promise<LimitChange> {
    assertKnownOptions(options, ['by', 'reason'])
    this.assertOpen()
    return await this.#overview.setLimit(name, limit, options)
  }

  /** Returns the history of changes to a semaphore's limit, oldest first. */
  limitChanges(name: string): Listing<LimitChange> {
    return listing(async () => {
      this.assertOpen()
      return await this.#overview.limitChanges(name)
    })
  }

  /**
   * Takes the permits from one holder, whose `lost` signal fires and whose token becomes stale. An audit
   * record is kept for 30 days.
   * @throws `not-found` if there is no holder, `conflict` if `token` is not a holder's, or `invalid-argument`
   * if there are several holders and no `token`.
   */
  async forceRelease(name: string, options: ForceReleaseOptions): Promise<ForcedPermitRelease> {
    assertKnownOptions(options, ['by', 'reason', 'token'])
    this.assertOpen()
    return await this.#overview.forceRelease(name, options)
  }

  /** Returns the audit records of forced releases for this name, oldest first. */
  forcedReleases(name: string): Listing<ForcedPermitRelease> {
    return listing(async () => {
      this.assertOpen()
      return await this.#overview.forcedReleases(name)
    })
  }

  #request(name: string, options: PermitOptions, waitTimeoutMs: number): PermitRequest {
    assertKnownOptions(options, [...turnNames, 'limit', 'permits'])
    const permits = wholeNumber('permits', options.permits ?? semaphoreDefaults.permits, 1, maxLimit)
    const { limit } = options
    if (limit !== undefined) {
      wholeNumber('limit', limit, 1, maxLimit)
      if (permits > limit)
        throw invalidArgument('permits', permits, `from 1 to ${limit}, the semaphore's limit`)
    }
    const request = this.request([semaphoreWaitQueue(name, permits, limit)], options, waitTimeoutMs)
    return { ...request, entry: { ...request.entry, permits, limit } }
  }

  async #acquire(request: PermitRequest, name: string): Promise<Permit> {
    const { holds, entry, position, asOf } = await this.take(request)
    const { limit = request.entry.permits, live = [] } = position
    const parts = {
      name,
      hold: holds[0] as ExclusiveHold,
      entry: { ...request.entry, ...entry },
      limit,
      live,
      asOf,
    }
    return new PermitHandle(parts, () => this.forget(holds))
  }

  /** Checks with a read alone whether the caller would have to wait, so that a refusal writes nothing. */
  async #isTaken({ entry, queues, signal }: PermitRequest): Promise<boolean> {
    if (this.keeper.holders !== undefined) await this.keeper.holders.start(signal)
    const [queue] = queues as readonly [WaitQueue]
    const { replies } = await this.store.txn({ then: joinReads(queue) }, { signal })
    const view = joinView(queue, replies)
    queue.admit?.(view)
    const { parties, override } = stateOf(view)
    const limit = override?.limit ?? entry.limit
    const queuedPermits = parties.reduce((sum, party) => sum + party.entry.permits, 0)
    // A missing or too small limit is left to `acquire`, which throws the right error.
    return limit !== undefined && entry.permits <= limit && queuedPermits + entry.permits > limit
  }
}

interface PermitRequest extends TurnRequest {
  readonly entry: PermitEntry
}
