import { TokenBucket } from '../../core/base/token-bucket.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { abortedError, pause } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { type Charge, chargeBucket, type Charged, type PolicyLimit } from './rate-limit.ts'

/** A rate limiter's decision about one call. */
export interface Allowance {
  /** Milliseconds to wait before trying again, or 0 if the call is allowed. */
  readonly waitMs: number
  /** How many more calls the limit allows now, as far as this process knows. */
  readonly left: number
}

/** A rate limiter's decision about a call with a cost. The cost was taken only if `waitMs` is 0. */
export interface Reservation extends Allowance {
  /**
   * Replaces the estimate with the actual cost: refunds the rest, or charges the excess. Only the first call
   * counts, and it does nothing after a refusal. If the store fails, that is logged and the estimate stands.
   * @throws `invalid-argument` unless `cost` is an integer, 0 or more.
   */
  settle(cost: number): Promise<void>
}

/** Gives a limiter the limit that is in force, and counts its refusals. */
export interface LimitSource {
  readonly current: PolicyLimit
  refused: number
}

type LimitWorld = Pick<World, 'clock'> & Partial<Pick<World, 'timers'>>

/** A waiting caller retries this often, because a refund may have freed capacity. */
const recheckMs = 1_000

/** A standalone rate limiter, such as for a server's incoming requests. */
export class CallLimit {
  readonly #world: LimitWorld
  readonly #source: LimitSource

  constructor(world: LimitWorld, limit: PolicyLimit | LimitSource) {
    this.#world = world
    this.#source = 'current' in limit ? limit : { current: limit, refused: 0 }
  }

  /** The limit in force, which an operator may have changed. */
  get rate(): { readonly calls: number; readonly everyMs: number } {
    const { calls, everyMs } = this.#limit
    return { calls, everyMs }
  }

  get #limit(): PolicyLimit {
    return this.#source.current
  }

  /**
   * Consumes one call from the limit if it is available. Each key has its own limit.
   * @throws `invalid-argument` if a shared limit cannot store the key.
   */
  async take(key?: string): Promise<Allowance> {
    const { clock } = this.#world
    this.#limit.forgetRefilled(clock.monotonicMs())
    const tokens = this.#limit.of(key)
    for (;;) {
      const waitMs = tokens.take(clock.monotonicMs())
      if (waitMs === 0) return { waitMs, left: tokens.left(clock.monotonicMs()) }
      // A shared limit may get more tokens from the store.
      const refill = tokens.ask?.(clock.monotonicMs())
      if (refill === undefined) {
        this.#source.refused += 1
        return { waitMs, left: 0 }
      }
      await refill
    }
  }

  /**
   * Synchronous version of `take`. Returns 0 if the call is allowed, or else the milliseconds to wait. A
   * shared limit rejects a key until it has loaded it, and may then overshoot by `aloneShare`.
   */
  tryTake(key?: string): number {
    const nowMs = this.#world.clock.monotonicMs()
    this.#limit.forgetRefilled(nowMs)
    const tokens = this.#limit.of(key)
    const waitMs = tokens.take(nowMs)
    if (waitMs === 0 || tokens.borrow?.(nowMs) === true) return 0
    void tokens.ask?.(nowMs)
    this.#source.refused += 1
    return waitMs
  }

  /**
   * Takes an estimated cost, such as a number of tokens, from the limit: all of it or nothing. It waits for
   * capacity for up to the limit's `wait`. Each `key` has its own limit.
   * @throws `invalid-argument` unless `cost` is an integer from 1 to `calls` and the limit is a token bucket,
   * or `aborted` if the signal fires.
   *
   * @example
   * ```ts
   * const tokens = althing.resilience.limit('model', { calls: 90_000, every: '1m', shared: true })
   * const reservation = await tokens.reserve(4_000, { key: 'tenant-7' })
   * if (reservation.waitMs > 0) throw new Error(`Try again in ${reservation.waitMs} ms`)
   * await reservation.settle(1_250)
   * ```
   */
  async reserve(
    cost: number,
    options: { readonly key?: string | undefined; readonly signal?: AbortSignal | undefined } = {},
  ): Promise<Reservation> {
    wholeNumber('cost', cost, 1, this.#limit.calls)
    assertKnownOptions(options, ['key', 'signal'])
    const { key, signal } = options
    const { clock, timers } = this.#world
    const endMs = clock.monotonicMs() + this.#limit.waitMs
    for (;;) {
      if (signal?.aborted === true) throw abortedError(signal)
      const charged = await this.#charge(key, { cost, isCorrection: false })
      const pauseMs = Math.min(charged.waitMs, recheckMs, endMs - clock.monotonicMs())
      if (pauseMs <= 0 || timers === undefined) return this.#reservation(key, cost, charged)
      await pause({ timers }, Math.ceil(pauseMs), signal, true)
    }
  }

  #reservation(key: string | undefined, estimate: number, { waitMs, left, correct }: Charged): Reservation {
    let isOpen = waitMs === 0
    if (!isOpen) this.#source.refused += 1
    const settle = async (actual: number): Promise<void> => {
      const cost = wholeNumber('cost', actual, 0, 1e12) - estimate
      if (!isOpen) return
      isOpen = false
      if (correct !== undefined) correct(cost)
      else if (cost !== 0) await this.#charge(key, { cost, isCorrection: true })
    }
    return { waitMs: Math.ceil(waitMs), left: Math.max(0, left), settle }
  }

  async #charge(key: string | undefined, charge: Charge): Promise<Charged> {
    const limit = this.#limit.of(key)
    if (limit.charge !== undefined) return await limit.charge(charge)
    if (limit instanceof TokenBucket)
      return chargeBucket(limit, this.#limit.calls, charge, this.#world.clock.monotonicMs())
    const allowed =
      'token-bucket for a limit that takes costs, that is, one whose calls can count as more than one'
    throw invalidArgument('limit.kind', 'sliding-window', allowed)
  }
}
