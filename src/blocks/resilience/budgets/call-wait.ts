import {
  type EndWait,
  type WithWorkWait,
  type WorkWait,
  workWait,
} from '../../../core/admission/work-wait.ts'
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { type AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { abortedError } from '../../../core/contracts/waiting.ts'
import type { BudgetCallOptions } from './budget-options.ts'

export type CallOptions = Omit<BudgetCallOptions, 'tokens'>

interface WaitParts {
  readonly name: string
  readonly closing: AbortSignal
  /** The attempts of jobs and steps that have begun a call. */
  readonly midway: WeakSet<object>
}

// One call's wait for a budget. If a job or step makes the call (`work`), a long wait frees its worker's slot for
// other work. The class also tracks the signals that stop the wait.
export class CallWait {
  readonly work: WorkWait | undefined
  readonly key: string
  readonly priority: number
  readonly #options: CallOptions
  readonly #parts: WaitParts
  /** The combined signal. It is created on demand, since most calls do not wait. */
  #linked: LinkedSignal | undefined
  #endWait: EndWait | undefined

  constructor(options: CallOptions, parts: WaitParts) {
    this.work = (options.during as WithWorkWait | undefined)?.[workWait]?.()
    this.key = options.key ?? this.work?.key ?? ''
    this.priority = options.priority ?? this.work?.priority ?? 0
    this.#options = options
    this.#parts = parts
  }

  /** Whether the attempt of the job or step has already begun a call. */
  get isMidway(): boolean {
    return this.work?.isMidway ?? this.#parts.midway.has(this.#options.during as object)
  }

  /** Whether the work may go back to the store to wait. After an earlier call it stays, or it would pay for that again. */
  get mayLeave(): boolean {
    return this.work?.mayRequeue === true && !this.isMidway
  }

  /** Whether the caller has cancelled the call. A lost lease, a timeout or a shutdown is no cancellation. */
  async wasCancelled(): Promise<boolean> {
    const { during, signal } = this.#options
    if (during?.signal.aborted !== true) return signal?.aborted === true
    const reason: unknown = during.signal.reason
    if (isAlthingError(reason, 'aborted')) return true
    if (isAlthingError(reason, 'closed')) return false
    return (await this.work?.wasTerminated?.().catch(() => false)) === true
  }

  get signal(): AbortSignal {
    return this.#link().signal
  }

  /** The error that returns the work to the store for this long, without using an attempt. */
  requeueError(message: string, retryAfterMs: number, details: object = {}): AlthingError {
    return refusal('overloaded', message, { by: 'limit', budget: this.#parts.name, retryAfterMs, ...details })
  }

  throwIfStopped(): void {
    const { during, signal } = this.#options
    this.#parts.closing.throwIfAborted()
    // A job or step must see its own reason, such as a cancellation.
    during?.signal.throwIfAborted()
    if (signal?.aborted === true) throw abortedError(signal)
    this.#linked?.signal.throwIfAborted()
  }

  /** Frees the handler's slot, because the wait will be long. Repeated calls do nothing. */
  begin(tokens: number, refillMs: number): void {
    const { work, isMidway } = this
    // The store keeps a backlog fair only if its own turns go by the call's key.
    const isFairInStore = this.key === '' || (work?.takesTurns === true && this.key === work.key)
    this.#endWait ??= work?.begin({ tokens, refillMs: isFairInStore ? refillMs : 0, isMidway }, () => {
      const message = 'the worker shut down while the call waited for its budget'
      if (work.mayRequeue) this.#link().abort(this.requeueError(message, 0))
    })
  }

  /** Ends the wait. Returns a promise if the handler must wait to get its slot back. */
  resume(): Promise<void> | undefined {
    const resumed = this.#endWait?.(this.signal)
    this.#endWait = undefined
    return resumed
  }

  close(): void {
    void this.#endWait?.()
    this.#linked?.release()
  }

  #link(): LinkedSignal {
    const { during, signal } = this.#options
    return (this.#linked ??= new LinkedSignal([this.#parts.closing, during?.signal, signal]))
  }
}
