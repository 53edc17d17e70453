import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Logger } from '../../core/contracts/world.ts'

/** Work in the background that is begun anew at some later tick when it fails: one of each name at a time. */
export class Jobs {
  readonly #logger: Logger
  readonly #failure: string
  readonly #running = new Set<string>()

  /** `failure`: the line in the log. */
  constructor(logger: Logger, failure: string) {
    this.#logger = logger
    this.#failure = failure
  }

  /** Whether it was begun. `then` is called once it has succeeded, and may be begun again. */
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
