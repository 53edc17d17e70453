import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Logger } from '../../core/contracts/world.ts'

/** Runs a node's background tasks, at most one of each name at a time. A failure is logged; a later tick retries. */
export class Jobs {
  readonly #logger: Logger
  readonly #failure: string
  readonly #running = new Set<string>()

  /** `failure` is the message to log when a task fails. */
  constructor(logger: Logger, failure: string) {
    this.#logger = logger
    this.#failure = failure
  }

  /** Starts a task, unless it is running, and returns whether it did. `then` is called after it has succeeded. */
  run(job: string, work: () => Promise<unknown>, then?: () => void): boolean {
    if (this.#running.has(job)) return false
    this.#running.add(job)
    work().then(
      () => {
        this.#running.delete(job)
        then?.()
      },
      (error: unknown) => {
        this.#running.delete(job)
        const level = isAlthingError(error) && error.code !== 'internal' ? 'debug' : 'error'
        this.#logger.log(level, this.#failure, { job, reason: errorText(error) })
      },
    )
    return true
  }
}
