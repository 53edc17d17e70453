import { createDeferred } from '../../../core/base/deferred.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface AttemptLimits {
  readonly timeoutMs: number
  readonly heartbeatMs?: number | undefined
  /** How long the function may take to stop after a timeout. Absent where a late effect is fenced off. */
  readonly stopMs?: number | undefined
}

type Alarm = 'answer' | 'heartbeat' | 'save' | 'cancel' | 'spared' | 'deadline' | 'ignored' | 'stop'

const heartbeatSaveMs = 1_000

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
  readonly outcome = this.#outcome.promise
  #failure: { readonly reason: unknown } | undefined
  readonly #alarms = new Map<Alarm, Timer>()
  #hasUnsavedBeat = false
  #sparedUntilMs = -Infinity
  /** The time that the attempt had left when its timeouts last began to run. */
  #clock: { readonly leftMs: number; readonly sinceMs: number }
  #stops = 0
  /** Absent if the user has set a limit. */
  readonly #watch: (() => (() => void) | undefined) | undefined
  #unwatch: (() => void) | undefined

  /** `watch` names the attempt as stuck after a while, until its result is called. */
  constructor(world: World, limits: AttemptLimits, watch: () => (() => void) | undefined) {
    this.#world = world
    this.#limits = limits
    this.#watch = limits.timeoutMs === Infinity && limits.heartbeatMs === undefined ? watch : undefined
    this.#clock = { leftMs: limits.timeoutMs, sinceMs: world.clock.monotonicMs() }
    this.#expect('answer', limits.timeoutMs)
    this.touch()
  }

  async run<Result>(step: () => Result): Promise<Awaited<Result>> {
    void this.#follow(step)
    try {
      return (await this.outcome) as Awaited<Result>
    } finally {
      this.isOver = true
      this.#unwatch?.()
      for (const timer of this.#alarms.values()) timer.cancel()
    }
  }

  /** Sets an alarm, unless it was set before. It ends with the attempt. */
  after(alarm: Alarm, ms: number, ring: () => void): void {
    if (ms < Infinity && !this.isOver && !this.#alarms.has(alarm))
      this.#alarms.set(alarm, this.#world.timers.after(ms, ring))
  }

  /** Delays a cancellation until the attempt has run this long, unless it sends a heartbeat. */
  spareFor(ms: number): void {
    this.#sparedUntilMs = this.#world.clock.monotonicMs() + ms
  }

  cancel(reason: unknown): void {
    const leftMs = this.#sparedUntilMs - this.#world.clock.monotonicMs()
    if (leftMs > 0) this.after('spared', leftMs, () => this.askToStop(reason))
    else this.askToStop(reason)
  }

  /** For a verdict, such as a cancellation. A step that hangs and has no limit must not hold the rollback for ever. */
  askToStop(reason: unknown): void {
    if (this.#watch !== undefined) this.after('ignored', stuckAfterMs, () => this.end(reason))
    this.stopping.abort(reason)
  }

  touch(): void {
    if (this.#stops > 0 || this.isOver) return
    this.#expect('heartbeat', this.#limits.heartbeatMs)
    this.#unwatch?.()
    this.#unwatch = this.#watch?.()
  }

  /** Returns what lets them run on. Call that once. */
  stopTimeouts(): () => void {
    const { clock } = this.#world
    if (this.#stops++ === 0) {
      const { leftMs, sinceMs } = this.#clock
      this.#clock = { leftMs: Math.max(0, leftMs - (clock.monotonicMs() - sinceMs)), sinceMs }
      for (const what of ['answer', 'heartbeat'] as const) this.#expect(what)
      this.#unwatch?.()
    }
    return () => {
      if (--this.#stops > 0) return
      this.#clock = { ...this.#clock, sinceMs: clock.monotonicMs() }
      this.#expect('answer', this.#limits.timeoutMs, this.#clock.leftMs)
      this.touch()
    }
  }

  /** Saves the first heartbeat at once, and then at most one each second. */
  beat(save: () => void): void {
    this.touch()
    this.#hasUnsavedBeat = true
    this.#sparedUntilMs = -Infinity
    const flush = (): void => {
      this.#alarms.delete('save')
      if (!this.#hasUnsavedBeat) return
      this.#hasUnsavedBeat = false
      this.after('save', heartbeatSaveMs, flush)
      save()
    }
    if (!this.#alarms.has('save')) flush()
  }

  /** Fails the attempt once the function has stopped, or has had its time to do so. */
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

  #expect(what: 'answer' | 'heartbeat', ms = Infinity, leftMs = ms): void {
    this.#alarms.get(what)?.cancel()
    this.#alarms.delete(what)
    this.after(what, leftMs, () =>
      this.end(
        new AlthingError('timeout', `no ${what} within ${formatDurationMs(ms)}`, { retryable: false }),
      ),
    )
  }
}
