// A handler that waits for a rate limit lends its worker's slot to other work meanwhile
// (docs/decisions/0207-a-budget-has-a-wait-queue.md).
import { listenForAbort } from '../base/listen-for-abort.ts'

/** Where a job or a step's context keeps its {@link WorkWait}. */
export const workWait: unique symbol = Symbol.for('althing.workWait')

/** Ends a wait. With a signal, it first waits for a free slot, until that signal fires. */
export type EndWait = (signal?: AbortSignal) => Promise<void>

/** What a limiter needs from the job or step that waits for it. */
export interface WorkWait {
  readonly key: string | undefined
  readonly priority: number | undefined
  /** When the job was added or the run began, in Unix milliseconds. */
  readonly sinceMs: number
  /** Whether a limit's refusal returns the work to the store without using an attempt. */
  readonly mayRequeue: boolean
  /** Stops the attempt's timeouts, and lends its slot. `onDrain` is called if the worker shuts down meanwhile. */
  begin(onDrain: () => void): EndWait
}

export interface WithWorkWait {
  readonly [workWait]?: () => WorkWait | undefined
}

export interface Load {
  readonly concurrency: number
  /** Handlers that have begun and not ended, including those that wait. */
  readonly running: number
}

/** Beyond this many, waiting handlers keep their slots, so that the rest of a backlog stays in the store. */
export const maxLentSlots = 5_000

/** Counts one worker's waiting handlers. A handler that resumes gets a slot before any new work does. */
export class LentSlots {
  readonly #load: () => Load
  readonly #onChange: () => void
  /** The waits of each handler, identified by their `onDrain` callbacks. */
  readonly #waits = new Map<object, Set<() => void>>()
  readonly #resuming = new Set<() => void>()
  #isDraining = false

  constructor(load: () => Load, onChange: () => void) {
    this.#load = load
    this.#onChange = onChange
  }

  /** The worker may run this many handlers beyond its concurrency. */
  get count(): number {
    return Math.min(maxLentSlots, this.#waits.size)
  }

  isWaiting(handler: object): boolean {
    return this.#waits.has(handler)
  }

  /** Lends the handler's slot. With parallel waits, the slot is lent until the last has ended. */
  lend(handler: object, onDrain: () => void): EndWait {
    const waits = this.#waits.get(handler) ?? new Set()
    this.#waits.set(handler, waits.add(onDrain))
    this.admit()
    this.#onChange()
    if (this.#isDraining) queueMicrotask(onDrain)
    return async (signal) => {
      if (!waits.delete(onDrain) || waits.size > 0) return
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
    for (const waits of [...this.#waits.values()]) for (const onDrain of [...waits]) onDrain()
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
