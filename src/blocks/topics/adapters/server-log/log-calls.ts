import { BurstTracker } from '../../../../core/admission/burst-tracker.ts'
import { backoffMs } from '../../../../core/base/backoff.ts'
import { AlthingError, type Outcome, withOutcome } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { withDeadline } from '../../../../cluster/store/deadline.ts'
import { callBackoff } from '../../../../engines/polling/calls.ts'
import { translatedError } from '../../../../engines/translated-error.ts'
import type { HealthSlot } from '../../../../core/contracts/store-health.ts'

/** Translates a client library's error. The outcome is `none` only if the server surely did nothing. */
export type Translate = (error: unknown) => AlthingError

/** One call to a topic server, across all its attempts. It tracks whether any of them may have changed something. */
export class LogCall {
  readonly #abandoned = new AbortController()
  readonly #translate: Translate
  #changes = 0

  constructor(translate: Translate) {
    this.#translate = translate
  }

  /** Fires when nobody waits for the answer any more. */
  get signal(): AbortSignal {
    return this.#abandoned.signal
  }

  get outcome(): Outcome {
    return this.#changes === 0 ? 'none' : 'unknown'
  }

  abandon(): void {
    this.#abandoned.abort()
  }

  /** Send every change through this. It sends nothing once the caller has been given an outcome. */
  async change<T>(send: () => Promise<T>): Promise<T> {
    if (this.signal.aborted) throw new AlthingError('aborted', 'the call was abandoned by its caller')
    this.#changes++
    try {
      return await send()
    } catch (cause) {
      const error = translatedError(cause, this.#translate)
      if (error.outcome === 'none') this.#changes--
      throw error
    }
  }
}

/** A `'change'` may be resent even if it may have been applied. A `'single change'` may not. */
export type CallKind = 'read' | 'change' | 'single change'

/** Runs the calls of one log, with timeouts and retries, and ends them when the log is closed. */
export class LogCalls {
  readonly world: World
  /** The timeout of a call that sets none. */
  readonly timeoutMs: number
  /** How many attempts have met an outage. */
  outageCount = 0
  readonly #translate: Translate
  readonly #healthSlot: HealthSlot | undefined
  readonly #pending = new Set<() => void>()
  readonly #bursts: BurstTracker
  #isClosed = false

  constructor(world: World, timeoutMs: number, translate: Translate, healthSlot?: HealthSlot) {
    this.world = world
    this.#healthSlot = healthSlot
    this.timeoutMs = timeoutMs
    this.#bursts = new BurstTracker(world)
    this.#translate = translate
  }

  /** Repeats `attempt` until it succeeds, fails for good, or times out. `waitMs` extends the timeout. */
  async run<T>(
    kind: CallKind,
    options: CallOptions & { readonly waitMs?: number },
    attempt: (call: LogCall) => Promise<T>,
  ): Promise<T> {
    const call = new LogCall(this.#translate)
    const outcome = (): Outcome | undefined => (kind === 'read' ? undefined : call.outcome)
    const closed = (): AlthingError =>
      new AlthingError('closed', 'the topic client has been closed', { outcome: outcome() })
    if (this.#isClosed) throw closed()
    let lastError: AlthingError | undefined
    const attempts = async (): Promise<T> => {
      for (let failures = 0; ; failures++) {
        try {
          return await attempt(call)
        } catch (cause) {
          lastError = translatedError(cause, this.#translate)
        }
        if (lastError.retryable) this.outageCount++
        const mayRepeat = lastError.retryable && (kind !== 'single change' || call.outcome === 'none')
        if (mayRepeat)
          await pause(this.world, backoffMs(this.world.random, callBackoff, failures), call.signal)
        if (!mayRepeat || call.signal.aborted) throw withOutcome(lastError, call.outcome)
      }
    }
    const timeoutMs = (options.timeoutMs ?? this.timeoutMs) + (options.waitMs ?? 0)
    const bound = {
      timeoutMs,
      bursts: this.#bursts,
      // A read that waits for messages is silent on purpose.
      health: options.waitMs ? undefined : this.#healthSlot?.health,
      isWrite: kind !== 'read',
      outcome,
      lastError: () => lastError,
      abandoned: () => call.abandon(),
    }
    let close = (): void => undefined
    try {
      return await withDeadline<T>(this.world, options, bound, (settle) => {
        close = () => {
          call.abandon()
          settle.reject(closed())
        }
        this.#pending.add(close)
        attempts().then(
          (value) => settle.resolve(value),
          (error: unknown) => settle.reject(error),
        )
      })
    } finally {
      this.#pending.delete(close)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const close of this.#pending) close()
  }
}
