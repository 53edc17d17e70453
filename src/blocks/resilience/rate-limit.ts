import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { TokenBucket } from '../../core/base/token-bucket.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { RollingCounts } from './rolling-counts.ts'

/** Limits the number of calls per period. */
export interface LimitRules {
  /** The number of calls allowed in each period, or their total cost if you use `reserve`. */
  readonly calls: number
  /** The period of the rate limit. Default: `'1s'`. */
  readonly every?: Duration
  /**
   * The algorithm. `'token-bucket'` (the default) allows a burst plus the refill, so up to twice `calls` in
   * one period. `'sliding-window'` never exceeds `calls`.
   */
  readonly kind?: 'token-bucket' | 'sliding-window'
  /**
   * How long a call may wait for capacity before it is rejected. Default: 0. By default, a policy
   * that has passed one call of a job or step lets its further calls wait for five minutes.
   */
  readonly wait?: Duration
  /** Shares the limit among all instances. Requires `althing.resilience` and a token bucket. Default: false. */
  readonly shared?: boolean
  /**
   * The fraction of `calls` that each instance may make while the store is unreachable. Zero rejects all
   * calls. Default: an equal share for each instance that uses the limit.
   */
  readonly aloneShare?: number
  /** Admits every call while the store is down, slow or full, instead of `aloneShare`. Default false. */
  readonly failOpen?: boolean
}

/** A rate-limiting algorithm. The caller supplies the current time. */
export interface RateLimit {
  /** Consumes capacity and returns 0, or consumes nothing and returns the milliseconds to wait. */
  take(nowMs: number, calls?: number): number
  /** How many more calls the limit allows now, as far as this process knows. */
  left(nowMs: number): number
  /** Requests more capacity from the store. Returns `undefined` if it cannot ask now. Never rejects. */
  ask?(nowMs: number): Promise<void> | undefined
  /** Admits one call before the store has granted capacity through {@link ask}. Returns whether it may. */
  borrow?(nowMs: number): boolean
  /** Charges a cost to a shared limit. Never rejects. */
  charge?(charge: Charge): Promise<Charged>
}

export interface Charge {
  readonly cost: number
  /**
   * True if this charge corrects an earlier cost estimate. A correction may be negative and is never refused,
   * so it can overdraw the token bucket by up to the bucket's size.
   */
  readonly isCorrection: boolean
}

export interface Charged {
  readonly waitMs: number
  readonly left: number
  /** Corrects the cost locally. It is set if the store did not count the cost, and so must not get a correction. */
  readonly correct?: (difference: number) => void
}

/** Charges a bucket of this process, which holds at most `size` tokens. */
export function chargeBucket(
  bucket: TokenBucket,
  size: number,
  { cost, isCorrection }: Charge,
  nowMs: number,
): Charged {
  if (isCorrection) bucket.add(-Math.min(cost, bucket.left(nowMs) + size))
  return { waitMs: isCorrection ? 0 : bucket.take(nowMs, cost), left: bucket.left(nowMs) }
}

/** The limits of a policy: one for all calls without a key, and one for each key. */
export class PolicyLimit {
  readonly waitMs: number
  /** The capacity of each limit. */
  readonly calls: number
  /** The period, in milliseconds. */
  readonly everyMs: number
  /** The limit for the calls without a key. */
  limit: RateLimit
  readonly #create: (key?: string) => RateLimit
  #byKey = new Map<string, RateLimit>()
  #sweptMs = -Infinity

  constructor(create: (key?: string) => RateLimit, waitMs: number, calls = Infinity, everyMs = 1_000) {
    this.everyMs = everyMs
    this.calls = calls
    this.#create = create
    this.limit = create()
    this.waitMs = waitMs
  }

  /** Returns a key's limit. If there are too many keys, the least recently used are forgotten. */
  of(key: string | undefined): RateLimit {
    if (key === undefined) return this.limit
    const limit = this.#byKey.get(key) ?? this.#create(key)
    // Reinsert the key, so that the map stays in order of use.
    this.#byKey.delete(key)
    this.#byKey.set(key, limit)
    if (this.#byKey.size > maxLimitKeys) this.#forgetOldest()
    return limit
  }

  /** Forgets what this process knows of the usage of one key, or of all calls. */
  forget(key: string | undefined): void {
    if (key !== undefined) return void this.#byKey.delete(key)
    this.#byKey.clear()
    this.limit = this.#create()
  }

  /**
   * Forgets the oldest buckets that have refilled, since a new one would be the same. That frees most of them while
   * they are cheap to collect. No caller may still hold one.
   */
  forgetRefilled(nowMs: number): void {
    if (nowMs - this.#sweptMs < sweepMs) return
    this.#sweptMs = nowMs
    const { size } = this.#byKey
    for (const [key, limit] of this.#byKey) {
      if (!(limit instanceof TokenBucket) || limit.left(nowMs) < this.calls) break
      this.#byKey.delete(key)
    }
    // Copy the map: an old one would keep the dropped buckets from V8's young-generation collector (see `SlotTable`).
    if (2 * this.#byKey.size < size) this.#byKey = new Map(this.#byKey)
  }

  /** Drops several keys at once, because V8 walks over all deleted entries to find a map's first key. */
  #forgetOldest(): void {
    for (const key of this.#byKey.keys()) {
      if (this.#byKey.size <= maxLimitKeys - keysForgottenAtOnce) return
      this.#byKey.delete(key)
    }
  }
}

/** The most keys that a process remembers for one limit. */
export const maxLimitKeys = 10_000
const keysForgottenAtOnce = 200
const sweepMs = 100

/** The shortest period of a shared limit. The store must answer well within the life of a chunk of tokens. */
export const minSharedEveryMs = 1_000

/** Makes limits that all instances share. Throws `invalid-argument` for a key that cannot be stored. */
export type CreateSharedLimit = (
  rules: {
    readonly calls: number
    readonly everyMs: number
    readonly aloneShare: number
    /** False if `aloneShare` is only the default. */
    readonly isShareGiven?: boolean
    readonly failOpen?: boolean
  },
  key?: string,
  bucketSuffix?: string,
) => RateLimit

export class SlidingWindow implements RateLimit {
  readonly #maxCalls: number
  readonly #counts: RollingCounts<'calls'>

  constructor(maxCalls: number, everyMs: number) {
    this.#maxCalls = maxCalls
    // Nine full slots are as long as the window: the tenth is the one that is being filled.
    this.#counts = new RollingCounts(10 * (everyMs / 9), ['calls'])
  }

  take(nowMs: number, calls = 1): number {
    const excess = calls - this.left(nowMs)
    if (excess > 0) return this.#counts.msUntilGone('calls', excess, nowMs)
    this.#counts.add('calls', nowMs, calls)
    return 0
  }

  left(nowMs: number): number {
    return this.#maxCalls - this.#counts.totals(nowMs).calls
  }
}

/** Creates a limit from its rules. A shared one requires `share`. Throws `invalid-argument`. */
export function parseLimit(rules: LimitRules, share?: CreateSharedLimit): PolicyLimit {
  assertKnownOptions(rules, ['calls', 'every', 'kind', 'wait', 'shared', 'aloneShare', 'failOpen'])
  const { kind = 'token-bucket', every = '1s', wait = 0, shared = false, aloneShare = 0.1 } = rules
  const calls = wholeNumber('limit.calls', rules.calls, 1, 1_000_000_000)
  const everyMs = durationArgument('limit.every', every, 1)
  const waitMs = durationArgument('limit.wait', wait)
  if (kind !== 'token-bucket' && kind !== 'sliding-window')
    throw invalidArgument('limit.kind', kind, 'token-bucket or sliding-window')
  if (!shared) {
    const bounds = { tokensMax: calls, tokensPerMs: calls / everyMs }
    const create = () =>
      kind === 'token-bucket' ? new TokenBucket(bounds) : new SlidingWindow(calls, everyMs)
    return new PolicyLimit(create, waitMs, calls, everyMs)
  }
  if (share === undefined) throw notShareable('limit.shared', shared)
  if (kind !== 'token-bucket') throw invalidArgument('limit.kind', kind, 'token-bucket for a shared limit')
  if (everyMs < minSharedEveryMs) throw invalidArgument('limit.every', every, '1s or more for a shared limit')
  if (!(aloneShare >= 0 && aloneShare <= 1))
    throw invalidArgument('limit.aloneShare', aloneShare, 'a number from 0 to 1')
  const { failOpen = false } = rules
  if (typeof failOpen !== 'boolean') throw invalidArgument('limit.failOpen', failOpen, 'true or false')
  const checked = { calls, everyMs, aloneShare, isShareGiven: rules.aloneShare !== undefined, failOpen }
  return new PolicyLimit((key) => share(checked, key), waitMs, calls, everyMs)
}

export function notShareable(field: string, given = true): Error {
  return invalidArgument(field, given, 'omitted: only policies of `althing.resilience` can be shared')
}
