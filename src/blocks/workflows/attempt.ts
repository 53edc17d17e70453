import { createDeferred } from '../../core/base/deferred.ts'
import { formatDurationMs } from '../../core/base/duration.ts'
import { LazySignal } from '../../core/base/lazy-signal.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

export interface AttemptLimits {
  readonly timeoutMs: number
  readonly heartbeatMs?: number | undefined
  /** How long the function may take to stop after a timeout. Absent where a late effect is fenced off. */
  readonly stopMs?: number | undefined
}

/** One call of a user's step. After a timeout it waits for the function to stop, and abandons one that does not. */
export class Attempt {
  /** Firing it asks the step to stop. */
  readonly stopping = new LazySignal()
  isOver = false
  /** False after the end: the function was abandoned, and may still take effect. */
  hasStopped = false
  /** What the function returned, even after its timeout. */
  returned: unknown
  readonly #world: World
  readonly #limits: AttemptLimits
  readonly #outcome = createDeferred<unknown>()
  #failure: { readonly reason: unknown } | undefined
  #limit: Timer | undefined
  #silence: Timer | undefined

  constructor(world: World, limits: AttemptLimits) {
    this.#world = world
    this.#limits = limits
    this.#limit = this.#endAfter(limits.timeoutMs, 'answer')
    this.beat()
  }

  get outcome(): Promise<unknown> {
    return this.#outcome.promise
  }

  async run(step: () => unknown): Promise<unknown> {
    void this.#follow(step)
    try {
      return await this.outcome
    } finally {
      this.isOver = true
      this.#limit?.cancel()
      this.#silence?.cancel()
    }
  }

  beat(): void {
    this.#silence?.cancel()
    this.#silence = this.#endAfter(this.#limits.heartbeatMs ?? Infinity, 'heartbeat')
  }

  /** Fails the attempt once the function has stopped, or has had its time to do so. */
  readonly end = (reason: unknown): void => {
    if (this.#failure !== undefined || this.isOver) return
    const { stopMs = 0 } = this.#limits
    this.#failure = { reason }
    this.#limit?.cancel()
    if (stopMs === 0) return this.abandon(reason)
    this.#limit = this.#world.timers.after(stopMs, () => this.abandon(reason))
    this.stopping.abort(reason)
  }

  abandon(reason: unknown): void {
    this.#outcome.reject(reason)
    this.stopping.abort(reason)
  }

  async #follow(step: () => unknown): Promise<void> {
    try {
      this.returned = await step()
    } catch (reason) {
      this.#failure ??= { reason }
    }
    this.hasStopped = true
    if (this.#failure === undefined) this.#outcome.resolve(this.returned)
    else this.#outcome.reject(this.#failure.reason)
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
