import { LazySignal } from '../../core/base/lazy-signal.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import type { Clock, World } from '../../core/contracts/world.ts'

/** The context passed to each attempt of a protected call. */
export interface CallContext {
  /** Aborts when the attempt times out, the caller aborts, or a hedged attempt finishes first. */
  readonly signal: AbortSignal
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  /** Milliseconds until the call's deadline, or `Infinity` if it has none. Pass it to downstream calls. */
  readonly leftMs: number
}

export type Work<T> = (context: CallContext) => Promise<T> | T

/** Bounds of one attempt. */
export interface AttemptLimits {
  /** Of the dependency. */
  readonly name: string
  readonly counts: { timeouts: number; hedges: number }
  /** `Infinity`: none. */
  readonly timeoutMs: number
  /** A second attempt begins when the first has taken so long; `Infinity`: never. */
  readonly hedgeMs: number
  readonly signal: AbortSignal | undefined
}

/** Does the work, or does it twice at the same time when the first is slow. Settles as soon as the end is known, also when the work ignores its signal. */
export function attemptWithin<T>(
  world: Pick<World, 'timers'>,
  work: Work<T>,
  context: AttemptContext,
  limits: AttemptLimits,
): Promise<T> {
  return new Promise((resolve, reject) => new Race(world, work, limits, { resolve, reject }).begin(context))
}

export class AttemptContext implements CallContext {
  readonly attempt: number
  readonly #clock: Clock
  readonly #deadlineMs: number | undefined
  #abort: LazySignal | undefined

  /** `deadlineMs`: on the monotonic clock. */
  constructor(clock: Clock, attempt: number, deadlineMs: number | undefined) {
    this.#clock = clock
    this.attempt = attempt
    this.#deadlineMs = deadlineMs
  }

  get signal(): AbortSignal {
    this.#abort ??= new LazySignal()
    return this.#abort.signal
  }

  get leftMs(): number {
    if (this.#deadlineMs === undefined) return Number.POSITIVE_INFINITY
    return Math.max(0, this.#deadlineMs - this.#clock.monotonicMs())
  }

  abort(reason: unknown): void {
    this.#abort ??= new LazySignal()
    this.#abort.abort(reason)
  }

  /** For a second attempt at the same time. */
  twin(): AttemptContext {
    return new AttemptContext(this.#clock, this.attempt, this.#deadlineMs)
  }
}

interface Settle<T> {
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

/** The work, the clock and the caller: the first to end it decides. */
class Race<T> {
  readonly #world: Pick<World, 'timers'>
  readonly #work: Work<T>
  readonly #limits: AttemptLimits
  readonly #settle: Settle<T>
  readonly #running = new Set<AttemptContext>()
  readonly #release: (() => void)[] = []
  #isOver = false

  constructor(world: Pick<World, 'timers'>, work: Work<T>, limits: AttemptLimits, settle: Settle<T>) {
    this.#world = world
    this.#work = work
    this.#limits = limits
    this.#settle = settle
  }

  begin(context: AttemptContext): void {
    const { signal, timeoutMs, counts, hedgeMs } = this.#limits
    if (signal?.aborted === true) {
      this.#fail(abortedError(signal))
      return
    }
    if (signal !== undefined) {
      const onAbort = (): void => this.#fail(abortedError(signal))
      signal.addEventListener('abort', onAbort, { once: true })
      this.#release.push(() => signal.removeEventListener('abort', onAbort))
    }
    if (timeoutMs < Number.POSITIVE_INFINITY) this.#after(timeoutMs, () => this.#timeOut())
    if (hedgeMs < timeoutMs) {
      this.#after(hedgeMs, () => {
        counts.hedges += 1
        this.#start(context.twin())
      })
    }
    this.#start(context)
  }

  #timeOut(): void {
    const { name, counts, timeoutMs } = this.#limits
    const message = `${name} did not answer within ${Math.round(timeoutMs)} ms`
    counts.timeouts += 1
    this.#fail(new AlthingError('timeout', message, { outcome: 'unknown' }))
  }

  #after(delayMs: number, then: () => void): void {
    const timer = this.#world.timers.after(delayMs, then, true)
    this.#release.push(() => timer.cancel())
  }

  #start(context: AttemptContext): void {
    this.#running.add(context)
    begun(this.#work, context).then(
      (value) => {
        this.#running.delete(context)
        if (this.#end(undefined)) this.#settle.resolve(value)
      },
      (error: unknown) => {
        this.#running.delete(context)
        // The other may still succeed. One that has not begun would come too late for an error that is known.
        if (this.#running.size === 0) this.#fail(error)
      },
    )
  }

  #fail(error: unknown): void {
    if (this.#end(error)) this.#settle.reject(error)
  }

  /** True the first time. */
  #end(reason: unknown): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    for (const release of this.#release) release()
    for (const context of this.#running) context.abort(reason ?? another)
    return true
  }
}

/** A throw of the work is a rejection like any other. */
async function begun<T>(work: Work<T>, context: AttemptContext): Promise<T> {
  return await work(context)
}

const another = new Error('this hedged attempt was cancelled, because another attempt finished first')
