import { doubledMs } from '../../core/base/backoff.ts'
import { hostOf } from '../../core/contracts/address.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'

interface Failures {
  count: number
  untilMs: number
  lastMs: number
  /** The user that the newest failures named, and how many they are. */
  user: string | undefined
  ofUser: number
}

/** Failures that cost nothing: a wrong configuration is tried a few times before anybody looks. */
const freeFailures = 5
const delays = { minMs: 500, maxMs: 60_000 }
/** Addresses remembered; past it the one that failed longest ago is forgotten. */
const maxAddresses = 10_000
/** No user has a longer name, so a longer one is not kept. */
const maxNameChars = 64
/** A quiet time after which an address begins anew. */
const forgetMs = 15 * 60_000

/** Slows down who guesses tokens or passwords: after a few failures an address has to wait, twice as long after each. */
export class LoginGuard {
  readonly #clock: Clock
  readonly #failures = new Map<string, Failures>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Throws `overloaded` with `details.retryAfterMs` while the address has to wait. `remoteAddress` is `host:port`. */
  admit(remoteAddress: string): void {
    const found = this.#failures.get(hostOf(remoteAddress))
    if (found === undefined) return
    const retryAfterMs = Math.ceil(found.untilMs - this.#clock.monotonicMs())
    if (retryAfterMs <= 0) return
    throw refusal('overloaded', 'too many failed sign-ins from this address: wait before you retry', {
      retryAfterMs,
    })
  }

  /** `user`: the name that was given with a password. */
  failed(remoteAddress: string, user?: string): void {
    const host = hostOf(remoteAddress)
    const nowMs = this.#clock.monotonicMs()
    const found = this.#failures.get(host)
    const before = found !== undefined && nowMs - found.lastMs <= forgetMs ? found : undefined
    const count = (before?.count ?? 0) + 1
    const name = user !== undefined && user.length <= maxNameChars ? user : undefined
    const ofUser = (before !== undefined && before.user === name ? before.ofUser : 0) + 1
    const over = count - freeFailures
    const delayMs = over <= 0 ? 0 : doubledMs(delays, over - 1)
    this.#failures.delete(host)
    this.#failures.set(host, { count, untilMs: nowMs + delayMs, lastMs: nowMs, user: name, ofUser })
    if (this.#failures.size <= maxAddresses) return
    for (const oldest of this.#failures.keys()) {
      this.#failures.delete(oldest)
      return
    }
  }

  /** Forgives only the user's own mistakes. Otherwise one who knows any password could guess all others without a wait. */
  succeeded(remoteAddress: string, user: string): void {
    const found = this.#failures.get(hostOf(remoteAddress))
    if (found?.user !== user) return
    found.count -= found.ofUser
    found.ofUser = 0
    if (found.count <= freeFailures) found.untilMs = 0
  }
}
