// One call of a step's code, with its timeout and its heartbeat timeout. JavaScript cannot kill that code, so there
// are three ways to stop an attempt:
// - `askToStop` fires the code's abort signal. The attempt's outcome is still whatever the code returns or throws.
// - `end` fires it too, and fails the attempt once the code has stopped or `stopMs` has passed.
// - `abandon` fires it, and fails the attempt at once. The code may still take effect afterwards.
import { formatDurationMs } from '../../../core/base/duration.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type { AttemptMeter } from '../../../core/serverless/attempt-meter.ts'

export interface AttemptLimits {
  readonly timeoutMs: number
  readonly heartbeatMs?: number | undefined
  /** How long the code may take to stop after a timeout. Absent where a late effect is fenced off. */
  readonly stopMs?: number | undefined
}

/** `answer` is the attempt's own timeout, and `deadline` that of its run. */
type TimerName = 'answer' | 'heartbeat' | 'save' | 'cancel' | 'grace' | 'deadline' | 'ignored' | 'stop'

/** Reports the attempt as stuck after a while, unless the returned function is called first. */
type StuckWatch = () => (() => void) | undefined

const heartbeatSaveMs = 1_000

export class Attempt {
  /** The abort signal that the step's code gets. */
  readonly stopping = new LazySignal()
  isOver = false
  /** Whether the code has returned or thrown. It stays false for an abandoned attempt that is still running. */
  hasStopped = false
  /** Whether the code threw after its abort signal had fired. A request that it had sent may still take effect. */
  wasCutShort = false
  /** What the code returned, even after its timeout. */
  returned: unknown
  /** Only a serverless client has one. */
  meter: AttemptMeter | undefined
  readonly #world: World
  readonly #limits: AttemptLimits
  readonly #outcome = Promise.withResolvers<unknown>()
  readonly outcome = this.#outcome.promise
  #failure: { readonly reason: unknown } | undefined
  readonly #timers = new Map<TimerName, Timer>()
  #hasUnsavedHeartbeat = false
  #cancelNotBeforeMs = -Infinity
  /** How much of the timeout was left at `sinceMs`, when it last began to run. */
  #timeout: { readonly leftMs: number; readonly sinceMs: number }
  /** The number of `pauseTimeouts` calls that are still in effect. */
  #pauses = 0
  /** Absent if the user has set a time limit, which ends a stuck attempt anyway. */
  readonly #watchIfStuck: StuckWatch | undefined
  #endStuckWatch: (() => void) | undefined

  constructor(world: World, limits: AttemptLimits, watchIfStuck: StuckWatch) {
    const hasLimit = limits.timeoutMs !== Infinity || limits.heartbeatMs !== undefined
    this.#world = world
    this.#limits = limits
    this.#watchIfStuck = hasLimit ? undefined : watchIfStuck
    this.#timeout = { leftMs: limits.timeoutMs, sinceMs: world.clock.monotonicMs() }
    this.#restartTimeout('answer', limits.timeoutMs)
    this.touch()
  }

  async run<Result>(code: () => Result): Promise<Awaited<Result>> {
    void this.#settleWith(code)
    try {
      return (await this.outcome) as Awaited<Result>
    } finally {
      this.isOver = true
      this.#endStuckWatch?.()
      for (const timer of this.#timers.values()) timer.cancel()
    }
  }

  /** Sets a timer, unless one with this name was set before. It ends with the attempt. */
  after(name: TimerName, ms: number, onDue: () => void): void {
    if (ms < Infinity && !this.isOver && !this.#timers.has(name))
      this.#timers.set(name, this.#world.timers.after(ms, onDue))
  }

  /** Makes `cancel` wait until the attempt has run this long, unless the code sends a heartbeat. */
  delayCancelFor(ms: number): void {
    this.#cancelNotBeforeMs = this.#world.clock.monotonicMs() + ms
  }

  cancel(reason: unknown): void {
    const leftMs = this.#cancelNotBeforeMs - this.#world.clock.monotonicMs()
    if (leftMs > 0) this.after('grace', leftMs, () => this.askToStop(reason))
    else this.askToStop(reason)
  }

  askToStop(reason: unknown): void {
    // A step that has no time limit and ignores the signal must not hold up the rollback for ever.
    if (this.#watchIfStuck !== undefined) this.after('ignored', stuckAfterMs, () => this.end(reason))
    this.stopping.abort(reason)
  }

  end(reason: unknown): void {
    if (this.#failure !== undefined || this.isOver) return
    const { stopMs = 0 } = this.#limits
    this.#failure = { reason }
    if (stopMs === 0) return this.abandon(reason)
    this.after('stop', stopMs, () => this.abandon(reason))
    this.stopping.abort(reason)
  }

  abandon(reason: unknown): void {
    this.#outcome.reject(reason)
    this.stopping.abort(reason)
  }

  /** Notes a sign of life: the heartbeat timeout and the watch for a stuck attempt start again. */
  touch(): void {
    if (this.#pauses > 0 || this.isOver) return
    this.#restartTimeout('heartbeat', this.#limits.heartbeatMs)
    this.#endStuckWatch?.()
    this.#endStuckWatch = this.#watchIfStuck?.()
  }

  /** Calls `save` at once for the first heartbeat, and then at most once each second. */
  heartbeat(save: () => void): void {
    this.touch()
    this.#hasUnsavedHeartbeat = true
    this.#cancelNotBeforeMs = -Infinity
    const flush = (): void => {
      this.#timers.delete('save')
      if (!this.#hasUnsavedHeartbeat) return
      this.#hasUnsavedHeartbeat = false
      this.after('save', heartbeatSaveMs, flush)
      save()
    }
    if (!this.#timers.has('save')) flush()
  }

  /** Returns a function that resumes the timeouts. Call that once. */
  pauseTimeouts(): () => void {
    const { clock } = this.#world
    this.#pauses += 1
    if (this.#pauses === 1) {
      const { leftMs, sinceMs } = this.#timeout
      this.#timeout = { leftMs: Math.max(0, leftMs - (clock.monotonicMs() - sinceMs)), sinceMs }
      for (const name of ['answer', 'heartbeat'] as const) this.#restartTimeout(name, Infinity)
      this.#endStuckWatch?.()
    }
    return () => {
      this.#pauses -= 1
      if (this.#pauses > 0) return
      this.#timeout = { ...this.#timeout, sinceMs: clock.monotonicMs() }
      this.#restartTimeout('answer', this.#limits.timeoutMs, this.#timeout.leftMs)
      this.touch()
    }
  }

  async #settleWith(code: () => unknown): Promise<void> {
    try {
      this.returned = await code()
    } catch (reason) {
      this.wasCutShort = this.stopping.fired !== undefined
      this.#failure ??= { reason }
    }
    this.hasStopped = true
    if (this.#failure === undefined) this.#outcome.resolve(this.returned)
    else this.#outcome.reject(this.#failure.reason)
  }

  #restartTimeout(name: 'answer' | 'heartbeat', limitMs = Infinity, leftMs = limitMs): void {
    this.#timers.get(name)?.cancel()
    this.#timers.delete(name)
    this.after(name, leftMs, () => {
      const message = `no ${name} within ${formatDurationMs(limitMs)}`
      this.end(new AlthingError('timeout', message, { retryable: false }))
    })
  }
}
