import { detached } from '../base/async-context.ts'
import { type FailureListener, failureListeners, isPermanent } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import { type AcceptanceNoticesOptions, acceptedPrefix } from './accepted-weaknesses.ts'
import { putJson } from './key-operations.ts'
import { randomId } from './names.ts'

/** Existing roles may write here, also in a full store. These keys sort last, and older readers skip them. */
export const failureReportsPrefix = `${acceptedPrefix}~failures/`

interface Failure {
  readonly message: string
  readonly error: string
  readonly subject: Readonly<Record<string, unknown>>
  readonly firstMs: number
  readonly lastMs: number
}

/** A failure is published once it has lasted this long, and at most this often. */
const publishEveryMs = 5_000
/** A failure is forgotten after this long without a repeat. It is longer than the pauses of a failing loop. */
const forgetMs = 75_000
const pauseAfterDenialMs = 600_000
const maxFailures = 20
const call = { timeoutMs: 2_000 }

/** Publishes the background work that keeps failing in this process. A healthy process writes nothing. */
export class FailureReports {
  readonly #parts: AcceptanceNoticesOptions
  readonly #failures = new Map<string, Failure>()
  #key: string | undefined
  #nextPublishMs = -Infinity
  /** When the store last answered. Earlier failures may be due to its own outage, which is over. */
  #reachedMs = -Infinity

  constructor(parts: AcceptanceNoticesOptions) {
    this.#parts = parts
    failureListeners(parts.world.logger).add(this.#onFailure)
  }

  /** Stops publishing. The last report expires by itself. */
  close(): void {
    failureListeners(this.#parts.world.logger).delete(this.#onFailure)
  }

  readonly #onFailure: FailureListener = (message, cause, subject) => {
    const nowMs = this.#parts.world.clock.monotonicMs()
    for (const [id, { lastMs }] of this.#failures) if (nowMs - lastMs > forgetMs) this.#failures.delete(id)
    if (this.#failures.size >= maxFailures && !this.#failures.has(message)) return
    const { firstMs = nowMs } = this.#failures.get(message) ?? {}
    // Other errors may quote the application's data.
    const error = isAlthingError(cause) ? cause.message.slice(0, 600) : ''
    this.#failures.set(message, { message, error, subject, firstMs, lastMs: nowMs })
    if (nowMs - firstMs < publishEveryMs || nowMs < this.#nextPublishMs) return
    this.#nextPublishMs = nowMs + publishEveryMs
    detached(() => this.#publish(nowMs)).catch((refusal: unknown) => {
      this.#reachedMs = -Infinity
      if (isPermanent(refusal)) this.#nextPublishMs = nowMs + pauseAfterDenialMs
    })
  }

  async #publish(nowMs: number): Promise<void> {
    const { store, world, program } = this.#parts
    // First check that the store answers. Only failures that persist after that are published.
    if (nowMs - this.#reachedMs > forgetMs) await store.range({ key: '/althing/' }, call)
    else {
      const failures = [...this.#failures.values()]
        .map(({ firstMs, lastMs, ...failure }) => ({ ...failure, forMs: Math.round(lastMs - firstMs) }))
        .filter(({ forMs }) => forMs >= publishEveryMs)
      const ttlMs = Math.min(forgetMs, Math.ceil(4 * (nowMs - this.#reachedMs)))
      const { lease } = await store.grantLease({ ttlMs }, call)
      this.#key ??= failureReportsPrefix + randomId(world)
      await store.txn({ then: [putJson(this.#key, { program, failures }, lease)] }, call)
    }
    this.#reachedMs = nowMs
  }
}
