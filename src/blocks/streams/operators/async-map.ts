// The `mapAsync` step of a stream job. It buffers a batch of events, calls the user's function on several at once,
// and emits the results in order. No call is in flight at a checkpoint.
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { isOutage } from '../../topics/outages.ts'
import type { Step, StepContext, WaitingStep } from '../graph.ts'
import { type Emit, type StreamEvent, withData } from '../stream-event.ts'
import type { AsyncMapOptions, EventInfo } from '../stream-types.ts'

export type AsyncChange = (data: unknown, event: EventInfo & { readonly signal: AbortSignal }) => unknown

type Outcome = { readonly data: unknown } | { readonly error: unknown }

interface Calls {
  readonly change: AsyncChange
  readonly concurrency: number
  readonly timeoutMs: number | undefined
}

/** The most rounds of calls in a batch: enough that a slow call costs little, but few enough to commit often. */
const maxRounds = 16
/** Slow calls get fewer rounds, because a shutdown or rebalance waits for the whole batch. */
const targetBatchMs = 4_000

/** Throws `invalid-argument` if an option is invalid. */
export function asyncMap(change: AsyncChange, options: AsyncMapOptions): Step {
  assertKnownOptions(options, ['concurrency', 'timeout'])
  const { concurrency = 16, timeout } = options
  const calls = {
    change,
    concurrency: wholeNumber('concurrency', concurrency, 1, 10_000),
    timeoutMs: timeout === undefined ? undefined : durationArgument('timeout', timeout, 1),
  }
  return (next, context) => {
    const step = new AsyncMap(calls, next, context)
    context.waiting.unshift(step)
    return (event) => void step.events.push(event)
  }
}

class AsyncMap implements WaitingStep {
  maxBatch: number
  readonly events: StreamEvent[] = []
  readonly #calls: Calls
  readonly #next: Emit
  readonly #context: StepContext

  constructor(calls: Calls, next: Emit, context: StepContext) {
    this.maxBatch = calls.concurrency
    this.#calls = calls
    this.#next = next
    this.#context = context
  }

  /** Runs the buffered events' calls, and emits the results. Rejects on an outage, which restarts the instance. */
  async drain(): Promise<void> {
    while (this.events.length > 0) {
      const events = this.events.splice(0, maxRounds * this.#calls.concurrency)
      const outcomes: Outcome[] = []
      // All workers take their events from this one iterator.
      const remaining = events.entries()
      const startMs = this.#context.world.clock.monotonicMs()
      const work = async (abandoned: AbortSignal): Promise<void> => {
        for (const [i, event] of remaining)
          if (!abandoned.aborted) outcomes[i] = await this.#call(event, abandoned)
      }
      const length = Math.min(this.#calls.concurrency, events.length)
      await this.#context.awaitCalls((abandoned) =>
        Promise.all(Array.from({ length }, () => work(abandoned))),
      )
      this.#adaptBatchSize(events.length, this.#context.world.clock.monotonicMs() - startMs)
      for (const [i, event] of events.entries()) {
        const outcome = outcomes[i] as Outcome
        if ('data' in outcome) this.#next(withData(event, outcome.data))
        else if (isOutage(outcome.error)) throw outcome.error
        else this.#context.reject(event, outcome.error)
      }
    }
  }

  #adaptBatchSize(calls: number, elapsedMs: number): void {
    const { concurrency } = this.#calls
    const roundMs = elapsedMs / Math.ceil(calls / concurrency)
    this.maxBatch = concurrency * Math.max(1, Math.min(maxRounds, Math.floor(targetBatchMs / roundMs)))
  }

  async #call({ data, key, timeMs }: StreamEvent, abandoned: AbortSignal): Promise<Outcome> {
    const { change, timeoutMs } = this.#calls
    const stop = new AbortController()
    const ended = Promise.withResolvers<Outcome>()
    const expire = (): void => {
      const error = refusal('failed', `the mapAsync function took more than ${timeoutMs} ms`)
      ended.resolve({ error })
      stop.abort(error)
    }
    const giveUp = (): void => stop.abort(abandoned.reason)
    abandoned.addEventListener('abort', giveUp)
    const timer =
      timeoutMs === undefined ? undefined : this.#context.world.timers.after(timeoutMs, expire, true)
    new Promise((resolve) => resolve(change(data, { key, timeMs, signal: stop.signal }))).then(
      (result) => ended.resolve({ data: result }),
      (error: unknown) => ended.resolve({ error }),
    )
    const outcome = await ended.promise
    timer?.cancel()
    abandoned.removeEventListener('abort', giveUp)
    return outcome
  }
}
