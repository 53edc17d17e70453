import { formatDurationMs } from '../../../core/base/duration.ts'
import { type AlthingError, refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import {
  type Charge,
  type Charged,
  type CreateSharedLimit,
  maxLimitKeys,
  parseLimit,
  type PolicyLimit,
} from '../rate-limit.ts'
import type { CheckedQuota } from './budget-options.ts'
import type { CallWait } from './call-wait.ts'

/** A job or step that would wait longer is requeued, so that one key's backlog cannot fill a worker. */
const maxWaitInPlaceMs = 2_000
/** A call in flight may be refunded, so a waiter rechecks the quota after this long. */
const maxRecheckMs = 60_000

/** A shared limit for each key of a budget. The store decides each charge, so a quota is exact across processes. */
export class KeyQuotas {
  readonly #world: World
  readonly #name: string
  readonly #rules: CheckedQuota
  readonly #limit: PolicyLimit
  /** For each key, when the refill will have paid for the calls that this process has delayed. */
  readonly #paidUntilMs = new Map<string, number>()

  constructor(world: World, name: string, rules: CheckedQuota, share: CreateSharedLimit) {
    this.#world = world
    this.#name = name
    this.#rules = rules
    this.#limit = parseLimit({ calls: rules.tokens, every: rules.everyMs, shared: true }, share)
  }

  /** Waits until the estimate is reserved. Returns a function that settles the actual cost and never rejects. */
  async reserve(
    key: string,
    estimate: number,
    wait: CallWait,
  ): Promise<(tokens: number) => Promise<unknown>> {
    const cost = Math.min(estimate, this.#rules.tokens)
    for (;;) {
      wait.throwIfStopped()
      const { waitMs, correct } = await this.#charge(key, { cost, isCorrection: false })
      if (waitMs === 0) {
        const chargeMore =
          correct ?? ((more: number) => this.#charge(key, { cost: more, isCorrection: true }))
        return async (tokens) => (tokens === cost ? undefined : chargeMore(tokens - cost))
      }
      // `correct` is set only if the store was unreachable, in which case the key may still have quota left.
      const isExceeded = correct === undefined
      if (isExceeded && this.#rules.fails) throw reject(this.#refusal(key, waitMs))
      const delayMs = isExceeded ? this.#spacedDelay(key, cost, waitMs) : waitMs
      if (wait.mayRequeue && delayMs > maxWaitInPlaceMs) throw this.#refusal(key, delayMs)
      wait.begin()
      const pauseMs = Math.min(delayMs, Math.max(maxRecheckMs, waitMs))
      await pause(this.#world, Math.ceil(pauseMs), wait.signal, true)
    }
  }

  #charge(key: string, charge: Charge): Promise<Charged> {
    return this.#limit.of(key).charge?.(charge) as Promise<Charged>
  }

  /** Returns a waiter's delay. It spaces a key's waiters by the refill, so that they do not all retry at once. */
  #spacedDelay(key: string, cost: number, waitMs: number): number {
    const nowMs = this.#world.clock.monotonicMs()
    const { tokens, everyMs } = this.#rules
    const refillMs = (cost * everyMs) / tokens
    const atMs = Math.max(nowMs + waitMs, (this.#paidUntilMs.get(key) ?? -Infinity) + refillMs)
    if (this.#paidUntilMs.size >= maxLimitKeys) this.#paidUntilMs.clear()
    this.#paidUntilMs.set(key, atMs)
    return atMs - nowMs
  }

  #refusal(key: string, waitMs: number): AlthingError {
    const { tokens, everyMs } = this.#rules
    const message = `the key "${key}" has used its quota of ${tokens} tokens in ${formatDurationMs(everyMs)} of the budget "${this.#name}"`
    return refusal('overloaded', message, { by: 'limit', quota: key, retryAfterMs: Math.ceil(waitMs) })
  }
}
