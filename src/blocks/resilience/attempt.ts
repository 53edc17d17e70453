// One attempt of a protected call, with its timeout, its abort signal and an optional hedged second attempt.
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

export interface AttemptLimits {
  /** The dependency's name, for the timeout error. */
  readonly name: string
  readonly counts: { timeouts: number; hedges: number }
  /** `Infinity` means no timeout. */
  readonly timeoutMs: number
  /** A second, hedged attempt starts when the first has taken this long. `Infinity` means never. */
  readonly hedgeMs: number
  readonly signal: AbortSignal | undefined
}

/** Runs the work, and a hedge if it is slow. Settles on time, even if the work ignores its signal. */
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

  /** `deadlineMs` is a time on the monotonic clock. */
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

  /** Creates the context for a hedged attempt, which has the same number and deadline but its own signal. */
  twin(): AttemptContext {
    return new AttemptContext(this.#clock, this.attempt, this.#deadlineMs)
  }
}

type Settle<T> = Pick<PromiseWithResolvers<T>, 'resolve' | 'reject'>

/** Races the work against the timeout and the caller's signal. The first to finish decides the outcome. */
class Race<T> {
  readonly #world: Pick<World, 'timers'>
  readonly #work: Work<T>
  readonly #limits: AttemptLimits
  readonly #settle: Settle<T>
  readonly #running = new Set<AttemptContext>()
  readonly #cleanups: (() => void)[] = []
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
      this.#cleanups.push(() => signal.removeEventListener('abort', onAbort))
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
    this.#cleanups.push(() => timer.cancel())
  }

  #start(context: AttemptContext): void {
    this.#running.add(context)
    runAsync(this.#work, context).then(
      (value) => {
        this.#running.delete(context)
        if (this.#end(undefined)) this.#settle.resolve(value)
      },
      (error: unknown) => {
        this.#running.delete(context)
        // A running hedged attempt may still succeed. One that has not started yet is not waited for.
        if (this.#running.size === 0) this.#fail(error)
      },
    )
  }

  #fail(error: unknown): void {
    if (this.#end(error)) this.#settle.reject(error)
  }

  /** Cancels the timers and aborts the running attempts. Returns false if the race was already over. */
  #end(reason: unknown): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    for (const release of this.#cleanups) release()
    for (const context of this.#running) context.abort(reason ?? lostRace)
    return true
  }
}

/** Turns a synchronous throw of the work into a rejection. */
async function runAsync<T>(work: Work<T>, context: AttemptContext): Promise<T> {
  return await work(context)
}

const lostRace = new Error('this hedged attempt was cancelled, because another attempt finished first')
