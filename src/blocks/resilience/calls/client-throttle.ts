import { overloaded } from '../../../core/admission/overloaded.ts'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import { retryAfterMsOf } from '../../../core/contracts/retry-after.ts'

/** The time constant with which the counts decay, and how long throttling lasts after the service sheds a call. */
const memoryMs = 500
/** The calls that are sent in addition, so that a few refusals do not start the throttling. */
const freeRefusals = 64

/**
 * Adaptive client-side throttling. A service that sheds load is sent twice as many calls as it answers, and the rest
 * are refused here, at no cost to the service. Pure.
 */
export class ClientThrottle {
  #refusal: AlthingError | undefined
  #untilMs = -Infinity
  #decayedAtMs = 0
  #answered = 0
  #refused = 0
  #credit = 0

  /** Returns the error to refuse the call with, or `undefined` if the call may be sent. */
  refusal(nowMs: number): AlthingError | undefined {
    const decay = Math.exp(Math.min(0, this.#decayedAtMs - nowMs) / memoryMs)
    this.#decayedAtMs = nowMs
    this.#answered *= decay
    this.#refused *= decay
    if (nowMs >= this.#untilMs) return undefined
    // Each call earns the fraction of calls that may be sent. A whole credit sends one.
    this.#credit += Math.min(1, (2 * this.#answered + freeRefusals) / (this.#answered + this.#refused))
    if (this.#credit >= 1) {
      this.#credit -= 1
      return undefined
    }
    this.#refused++
    return this.#refusal
  }

  answered(): void {
    this.#answered++
  }

  shed(error: AlthingError, nowMs: number): void {
    if (nowMs >= this.#untilMs)
      this.#refusal = overloaded(error.details?.['place'] as string, retryAfterMsOf(error))
    this.#untilMs = nowMs + memoryMs
    this.#refused++
  }
}
