import { doubledMs } from '../../core/base/backoff.ts'
import { hostOf } from '../../core/contracts/address.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'

interface Failures {
  count: number
  /** Sign-ins from this address are refused until then. */
  untilMs: number
  lastMs: number
  /** The user that the latest failures named, and how many of them did. */
  user: string | undefined
  countForUser: number
}

/** The failures allowed without a delay, since a misconfigured client tries a few times before anyone notices. */
const freeFailures = 5
const delays = { minMs: 500, maxMs: 60_000 }
/** The most addresses to remember. The one that failed longest ago is evicted. */
const maxAddresses = 10_000
/** No user has a longer name, so longer ones are not remembered. */
const maxNameChars = 64
/** An address's failures are forgotten after this long without another. */
const forgetMs = 15 * 60_000

/** Throttles sign-ins against guessing. After a few failures, an address must wait, twice as long after each. */
export class LoginGuard {
  readonly #clock: Clock
  readonly #failures = new Map<string, Failures>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Throws `overloaded` with `details.retryAfterMs` while the host of `remoteAddress` (`host:port`) must wait. */
  admit(remoteAddress: string): void {
    const failures = this.#failures.get(hostOf(remoteAddress))
    if (failures === undefined) return
    const retryAfterMs = Math.ceil(failures.untilMs - this.#clock.monotonicMs())
    if (retryAfterMs <= 0) return
    throw refusal('overloaded', 'too many failed sign-ins from this address: wait before you retry', {
      retryAfterMs,
    })
  }

  /** Records a failed sign-in. `user` is the name that came with a password. */
  failed(remoteAddress: string, user?: string): void {
    const host = hostOf(remoteAddress)
    const nowMs = this.#clock.monotonicMs()
    const failures = this.#failures.get(host)
    const earlier = failures !== undefined && nowMs - failures.lastMs <= forgetMs ? failures : undefined
    const count = (earlier?.count ?? 0) + 1
    const name = user !== undefined && user.length <= maxNameChars ? user : undefined
    const countForUser = (earlier !== undefined && earlier.user === name ? earlier.countForUser : 0) + 1
    const excess = count - freeFailures
    const delayMs = excess <= 0 ? 0 : doubledMs(delays, excess - 1)
    // Reinsert, so that the map's first address is the one that failed longest ago.
    this.#failures.delete(host)
    this.#failures.set(host, { count, untilMs: nowMs + delayMs, lastMs: nowMs, user: name, countForUser })
    if (this.#failures.size > maxAddresses)
      this.#failures.delete(this.#failures.keys().next().value as string)
  }

  /** Forgives only this user's failures. Otherwise one known password would allow guessing all others freely. */
  succeeded(remoteAddress: string, user: string): void {
    const failures = this.#failures.get(hostOf(remoteAddress))
    if (failures?.user !== user) return
    failures.count -= failures.countForUser
    failures.countForUser = 0
    if (failures.count <= freeFailures) failures.untilMs = 0
  }
}
