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
import type { CheckedRules } from './budget-options.ts'
import type { CallWait } from './call-wait.ts'

/** Work that would wait longer goes back to the store, so that one key's backlog cannot fill a worker. */
const maxWaitInPlaceMs = 2_000
/** A call in flight may be refunded, so a waiter asks again by then. */
const maxRecheckMs = 60_000

/** A shared limit for each key of a budget. The store decides each charge, so a quota is exact across processes. */
export class KeyQuotas {
  readonly #world: World
  readonly #name: string
  readonly #rules: NonNullable<CheckedRules['quota']>
  readonly #limit: PolicyLimit
  /** When each key's quota will have paid for the calls that this process has sent away. */
  readonly #promisedMs = new Map<string, number>()

  constructor(
    world: World,
    name: string,
    rules: NonNullable<CheckedRules['quota']>,
    share: CreateSharedLimit,
  ) {
    this.#world = world
    this.#name = name
    this.#rules = rules
    this.#limit = parseLimit({ calls: rules.tokens, every: rules.everyMs, shared: true }, share)
  }

  /** Reserves an estimate, and returns what settles it. That never rejects. */
  async reserve(
    key: string,
    estimate: number,
    wait: CallWait,
  ): Promise<(tokens: number) => Promise<unknown>> {
    const cost = Math.min(estimate, this.#rules.tokens)
    for (;;) {
      wait.throwIfStopped()
      const { waitMs, correct } = await this.#charge(key, { cost, isCorrection: false })
      if (waitMs === 0)
        return async (tokens) =>
          tokens === cost ||
          (correct ?? ((more) => this.#charge(key, { cost: more, isCorrection: true })))(tokens - cost)
      // With `correct`, the store was away, and the key may have quota left.
      const isExceeded = correct === undefined
      if (isExceeded && this.#rules.fails) throw reject(this.#refusal(key, waitMs))
      const delayMs = isExceeded ? this.#promise(key, cost, waitMs) : waitMs
      if (wait.mayRequeue && delayMs > maxWaitInPlaceMs) throw this.#refusal(key, delayMs)
      wait.begin()
      await pause(
        this.#world,
        Math.ceil(Math.min(delayMs, Math.max(maxRecheckMs, waitMs))),
        wait.signal,
        true,
      )
    }
  }

  #charge(key: string, charge: Charge): Promise<Charged> {
    return this.#limit.of(key).charge?.(charge) as Promise<Charged>
  }

  /** Spaces a key's waiters by its refill, so that they do not all return for one call's tokens. */
  #promise(key: string, cost: number, waitMs: number): number {
    const nowMs = this.#world.clock.monotonicMs()
    const { tokens, everyMs } = this.#rules
    const atMs = Math.max(
      nowMs + waitMs,
      (this.#promisedMs.get(key) ?? -Infinity) + (cost * everyMs) / tokens,
    )
    if (this.#promisedMs.size >= maxLimitKeys) this.#promisedMs.clear()
    this.#promisedMs.set(key, atMs)
    return atMs - nowMs
  }

  #refusal(key: string, waitMs: number): AlthingError {
    const { tokens, everyMs } = this.#rules
    const message = `the key "${key}" has used its quota of ${tokens} tokens in ${formatDurationMs(everyMs)} of the budget "${this.#name}"`
    return refusal('overloaded', message, { by: 'limit', quota: key, retryAfterMs: Math.ceil(waitMs) })
  }
}
