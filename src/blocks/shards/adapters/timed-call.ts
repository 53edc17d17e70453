import type { BurstTracker } from '../../../core/admission/burst-tracker.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { defaultTimeoutMs, withDeadline } from '../../../cluster/store/deadline.ts'

const backoff = { minMs: 2, maxMs: 100 }

/** One user call, whose requests to shards share its deadline and its signal. */
export class TimedCall {
  readonly #world: World
  readonly #signal: AbortSignal | undefined
  readonly #timeoutMs: number
  readonly #bursts: BurstTracker | undefined
  #endMs: number
  #retries = 0

  constructor(world: World, { signal, timeoutMs }: CallOptions, defaultMs: number, bursts?: BurstTracker) {
    if (Number.isNaN(timeoutMs)) throw invalidArgument('timeoutMs', timeoutMs, 'a number of milliseconds')
    this.#world = world
    this.#signal = signal
    this.#timeoutMs = timeoutMs ?? defaultMs
    this.#endMs = world.clock.monotonicMs() + this.#timeoutMs
    this.#bursts = timeoutMs === undefined ? bursts : undefined
  }

  /**
   * The deadline. While the servers work off this client's burst of calls, each answer restarts a default timeout,
   * until the call first retries.
   */
  get endMs(): number {
    const lastAnswerMs = this.#retries === 0 ? this.#bursts?.lastAnswerMs(Infinity) : undefined
    if (lastAnswerMs !== undefined) this.#endMs = Math.max(this.#endMs, lastAnswerMs + this.#timeoutMs)
    return this.#endMs
  }

  /**
   * The options for a request that may queue behind a burst. With most of its time left, it gets the link's default
   * timeout, which a burst extends.
   */
  get queuedOptions(): CallOptions {
    const { options } = this
    const mayWait = this.#bursts?.isBusy === true && options.timeoutMs > this.#timeoutMs / 2
    return mayWait ? { signal: options.signal } : options
  }

  /** The options for the next request: the signal and the remaining time. */
  get options(): { readonly signal: AbortSignal | undefined; readonly timeoutMs: number } {
    return { signal: this.#signal, timeoutMs: this.endMs - this.#world.clock.monotonicMs() }
  }

  /** Returns a call without the signal, for work that should finish even if the caller gives up. */
  detached(): TimedCall {
    return new TimedCall(this.#world, {}, Math.max(defaultTimeoutMs, this.options.timeoutMs))
  }

  /** Waits for a shared promise within this call's limits. The outcome of a timeout or an abort is `none`. */
  join<T>(shared: Promise<T>): Promise<T> {
    const { options } = this
    shared.catch(() => {})
    return withDeadline(this.#world, options, { ...options, outcome: () => 'none' }, (settle) => {
      shared.then(settle.resolve, settle.reject)
    })
  }

  /** Backs off after an attempt that changed nothing. Rejects with `timeout` if no time would be left. */
  async pause(cause: AlthingError): Promise<void> {
    const delayMs = backoffMs(this.#world.random, backoff, this.#retries++)
    if (delayMs >= this.options.timeoutMs) {
      const problem = `${cause.message} (tried for ${this.#timeoutMs} ms)`
      throw new AlthingError('timeout', problem, { outcome: 'none', cause })
    }
    await pause(this.#world, delayMs, this.#signal, true)
  }
}
