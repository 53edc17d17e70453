import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { TokenBucket } from '../../core/base/token-bucket.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { RollingCounts } from './rolling-counts.ts'

/** How many calls may be made in a length of time. */
export interface LimitRules {
  readonly calls: number
  /** Default '1s'. */
  readonly every?: Duration
  /**
   * `token-bucket` (default): `calls` may come at once, and then as many as trickle in; so a length of time may see up to twice as many. `sliding-window`: never more
   * than `calls` in any length of time.
   */
  readonly kind?: 'token-bucket' | 'sliding-window'
  /** A call waits for so long rather than to be refused. Default 0. */
  readonly wait?: Duration
  /** All instances share the limit. Only for policies of a service (`althing.resilience`), and as a token bucket. */
  readonly shared?: boolean
  /** While the store does not answer, each instance may make this share of `calls`. 0: none. Default 0.1. */
  readonly aloneShare?: number
  /** Admits every call while the store is down, slow or full, instead of `aloneShare`. Default false. */
  readonly failOpen?: boolean
}

/** Decides whether a call fits the limit. Pure: time is given. */
export interface RateLimit {
  /** 0: taken. Else milliseconds until it is worth trying again; nothing was taken. */
  take(nowMs: number, calls?: number): number
  /** Calls that would fit now. */
  left(nowMs: number): number
  /** Where more is to be had than {@link take} knows of. Never rejects. `undefined`: not now. */
  ask?(nowMs: number): Promise<void> | undefined
  /** For a caller that cannot wait for {@link ask}. True: taken. */
  borrow?(nowMs: number): boolean
}

/** The limits of a policy: one for all calls without a key, and one for each key. */
export class PolicyLimit {
  readonly waitMs: number
  /** Of the calls without a key. */
  readonly limit: RateLimit
  readonly #create: (key?: string) => RateLimit
  readonly #byKey = new Map<string, RateLimit>()

  constructor(create: (key?: string) => RateLimit, waitMs: number) {
    this.#create = create
    this.limit = create()
    this.waitMs = waitMs
  }

  /** The keys that were not used for the longest time are forgotten when there are too many. */
  of(key: string | undefined): RateLimit {
    if (key === undefined) return this.limit
    const limit = this.#byKey.get(key) ?? this.#create(key)
    // The last in a map is the newest.
    this.#byKey.delete(key)
    this.#byKey.set(key, limit)
    if (this.#byKey.size > limitKeysMax) this.#forgetOldest()
    return limit
  }

  /** Several at once: to find a map's first key, V8 walks over all that were deleted before it. */
  #forgetOldest(): void {
    for (const key of this.#byKey.keys()) {
      if (this.#byKey.size <= limitKeysMax - keysForgottenAtOnce) return
      this.#byKey.delete(key)
    }
  }
}

/** Keys that a process remembers. */
export const limitKeysMax = 10_000
const keysForgottenAtOnce = 200

/** The store must answer well within the life of a chunk. */
const sharedEveryMsMin = 1_000

/** Makes limits that all instances share. Throws `invalid-argument` for a key that cannot be stored. */
export type CreateSharedLimit = (
  rules: {
    readonly calls: number
    readonly everyMs: number
    readonly aloneShare: number
    readonly failOpen?: boolean
  },
  key?: string,
) => RateLimit

export class SlidingWindow implements RateLimit {
  readonly #callsMax: number
  readonly #counts: RollingCounts<'calls'>

  constructor(callsMax: number, everyMs: number) {
    this.#callsMax = callsMax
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
    return this.#callsMax - this.#counts.totals(nowMs).calls
  }
}

/** Throws `invalid-argument`. `share`: where limits can be shared. */
export function parseLimit(rules: LimitRules, share?: CreateSharedLimit): PolicyLimit {
  assertKnownOptions(rules, ['calls', 'every', 'kind', 'wait', 'shared', 'aloneShare', 'failOpen'])
  const { kind = 'token-bucket', every = '1s', wait = 0, shared = false, aloneShare = 0.1 } = rules
  const calls = wholeNumber('limit.calls', rules.calls, 1, 1_000_000_000)
  const everyMs = durationArgument('limit.every', every, 1)
  const waitMs = durationArgument('limit.wait', wait)
  if (kind !== 'token-bucket' && kind !== 'sliding-window')
    throw invalidArgument('limit.kind', kind, 'token-bucket or sliding-window')
  if (!shared) {
    const create = () =>
      kind === 'token-bucket'
        ? new TokenBucket({ tokensMax: calls, tokensPerMs: calls / everyMs })
        : new SlidingWindow(calls, everyMs)
    return new PolicyLimit(create, waitMs)
  }
  if (share === undefined)
    throw invalidArgument('limit.shared', shared, 'left out: only policies of `althing.resilience` share')
  if (kind !== 'token-bucket') throw invalidArgument('limit.kind', kind, 'token-bucket for a shared limit')
  if (everyMs < sharedEveryMsMin) throw invalidArgument('limit.every', every, '1s or more for a shared limit')
  if (!(aloneShare >= 0 && aloneShare <= 1))
    throw invalidArgument('limit.aloneShare', aloneShare, 'a number from 0 to 1')
  const { failOpen = false } = rules
  if (typeof failOpen !== 'boolean') throw invalidArgument('limit.failOpen', failOpen, 'true or false')
  return new PolicyLimit((key) => share({ calls, everyMs, aloneShare, failOpen }, key), waitMs)
}
