// A handler that waits for a rate limit lends its worker's slot to other work meanwhile
// (docs/design/caches-and-limits.md#token-budgets).
import { listenForAbort } from '../base/listen-for-abort.ts'
import type { WaitingWork } from '../block/wake-work.ts'
import type { AttemptMeter } from '../serverless/attempt-meter.ts'

/** Where a job or a step's context keeps its {@link WorkWait}. */
export const workWait: unique symbol = Symbol.for('althing.workWait')

/** Ends a wait. With a signal, it first waits for a free slot, until that signal fires. */
export type EndWait = (signal?: AbortSignal) => Promise<void>

/** The call that a handler waits to make. */
export interface AwaitedCall {
  readonly tokens: number
  /** How long the limit's refill takes to pay for it. 0 if a backlog of such calls should not stay in the store. */
  readonly refillMs: number
  /** Whether the attempt has already made a call, which a repetition would pay for again. */
  readonly isMidway: boolean
}

/** What a limiter needs from the job or step that waits for it. */
export interface WorkWait {
  readonly key: string | undefined
  /** Whether the store gives keys their turns, as a queue does. */
  readonly takesTurns: boolean
  readonly priority: number | undefined
  readonly place: WaitingWork
  /** Whether an earlier attempt may have gone back to the store to wait. */
  readonly mayHaveWaited: boolean
  /** When the job was added or the run began, in Unix milliseconds. */
  readonly sinceMs: number
  /** Whether a limit's refusal returns the work to the store without using an attempt. */
  readonly mayRequeue: boolean
  /** Whether a repetition would pay for an earlier call again. Default: whether the attempt has made one. */
  readonly isMidway?: boolean
  /** Stops the attempt's timeouts, and lends its slot. `onDrain` is called if the worker shuts down meanwhile. */
  begin(call: AwaitedCall, onDrain: () => void): EndWait
  /** False if a serverless call would end before the work does. `isAtCheckpoint`: a stop now would repeat nothing. */
  hasTimeLeft(isAtCheckpoint?: boolean): boolean
  /** Reads whether the run was terminated. To its step, that looks like any other loss of the job. */
  wasTerminated?(): Promise<boolean>
}

export interface WithWorkWait {
  readonly [workWait]?: () => WorkWait | undefined
}

export interface Load {
  readonly concurrency: number
  /** Handlers that have begun and not ended, including those that wait. */
  readonly running: number
}

/**
 * A worker takes no further work once its waiters reach one of these, so that the rest of a backlog stays in the store:
 * their number, the size of their data, or the time until the last can begin.
 */
const maxWaiters = { count: 5_000, chars: 32 * 2 ** 20, refillMs: 600_000 }
/** This many waiters lend their slots however slow the refill is, so that other work can pass a short backlog. */
const minSlowWaiters = 100
const charsPerToken = 4

/** A waiter's part of what a worker may hold, where a small one weighs 1. It may have loaded its prompt itself. */
export function waiterWeight({ tokens, refillMs }: AwaitedCall, dataChars: number): number {
  const bySize = Math.max(dataChars, tokens * charsPerToken) / maxWaiters.chars
  const byTime = Math.min(refillMs / maxWaiters.refillMs, 1 / minSlowWaiters)
  return Math.max(1, Math.round(maxWaiters.count * Math.max(bySize, byTime)))
}

/**
 * Tells a serverless client of a wait, and returns a function that ends it. The end of a call of `work()` costs a waiter
 * nothing, unless it is midway: that counts a little, so that its earlier calls are not repeated without end.
 */
export function meterWait(
  meter: AttemptMeter | undefined,
  { isMidway }: AwaitedCall,
): (() => void) | undefined {
  if (meter === undefined || !isMidway) return meter?.pause()
  meter.block()
  return () => meter.replied()
}

/** Counts one worker's waiting handlers. A handler that resumes gets a slot before any new work does. */
export class LentSlots {
  readonly #load: () => Load
  readonly #onChange: () => void
  /** The waits of each handler, identified by their `onDrain` callbacks. */
  readonly #waits = new Map<object, { readonly drains: Set<() => void>; readonly weight: number }>()
  readonly #resuming = new Set<() => void>()
  #totalWeight = 0
  #isDraining = false

  constructor(load: () => Load, onChange: () => void) {
    this.#load = load
    this.#onChange = onChange
  }

  /** The worker may run this many handlers beyond its concurrency. */
  get count(): number {
    const { size } = this.#waits
    return this.#totalWeight <= maxWaiters.count
      ? size
      : Math.floor((size * maxWaiters.count) / this.#totalWeight)
  }

  isWaiting(handler: object): boolean {
    return this.#waits.has(handler)
  }

  /** Lends the handler's slot. With parallel waits, the slot is lent until the last has ended. */
  lend(handler: object, weight: number, onDrain: () => void): EndWait {
    const waits = this.#waits.get(handler) ?? { drains: new Set(), weight }
    if (waits.drains.size === 0) this.#totalWeight += weight
    waits.drains.add(onDrain)
    this.#waits.set(handler, waits)
    this.admit()
    this.#onChange()
    if (this.#isDraining) queueMicrotask(onDrain)
    return async (signal) => {
      if (!waits.drains.delete(onDrain) || waits.drains.size > 0) return
      this.#totalWeight -= waits.weight
      this.#waits.delete(handler)
      this.#onChange()
      if (signal !== undefined && !signal.aborted && this.#free < 0) await this.#untilFree(signal)
    }
  }

  /** Gives free slots to the handlers that resume. Call it after a handler has ended. */
  admit(): void {
    for (const resume of this.#resuming) {
      if (this.#free <= 0) return
      resume()
    }
  }

  drain(): void {
    this.#isDraining = true
    for (const { drains } of [...this.#waits.values()]) for (const onDrain of [...drains]) onDrain()
  }

  /** The slots that no handler uses. Negative if more handlers are active than the concurrency allows. */
  get #free(): number {
    const { concurrency, running } = this.#load()
    return Math.max(1, concurrency) - (running - this.#waits.size - this.#resuming.size)
  }

  #untilFree(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        unlisten()
        this.#resuming.delete(resume)
        resolve()
      }
      const unlisten = listenForAbort(signal, resume)
      this.#resuming.add(resume)
    })
  }
}
