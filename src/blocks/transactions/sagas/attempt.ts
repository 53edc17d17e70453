import { createDeferred } from '../../../core/base/deferred.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** One call of a user's step. It ends in time even if the step ignores its signal. */
export class Attempt {
  /** Firing it asks the step to stop. */
  readonly stopping = new LazySignal()
  isOver = false
  readonly #world: World
  readonly #heartbeatMs: number
  readonly #outcome = createDeferred<unknown>()
  readonly #limit: Timer | undefined
  #silence: Timer | undefined

  constructor(world: World, timeoutMs: number, heartbeatMs = Infinity) {
    this.#world = world
    this.#heartbeatMs = heartbeatMs
    this.#limit = this.#endAfter(timeoutMs, 'answer')
    this.beat()
  }

  async run(step: () => unknown): Promise<unknown> {
    try {
      Promise.resolve(step()).then(this.#outcome.resolve, this.#outcome.reject)
      return await this.#outcome.promise
    } finally {
      this.isOver = true
      this.#limit?.cancel()
      this.#silence?.cancel()
    }
  }

  beat(): void {
    this.#silence?.cancel()
    this.#silence = this.#endAfter(this.#heartbeatMs, 'heartbeat')
  }

  readonly end = (reason: unknown): void => {
    this.#outcome.reject(reason)
    this.stopping.abort(reason)
  }

  #endAfter(ms: number, what: string): Timer | undefined {
    if (ms === Infinity) return undefined
    return this.#world.timers.after(ms, () =>
      this.end(
        new AlthingError('timeout', `no ${what} within ${formatDurationMs(ms)}`, { retryable: false }),
      ),
    )
  }
}
