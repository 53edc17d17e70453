import {
  type EndWait,
  type WithWorkWait,
  type WorkWait,
  workWait,
} from '../../../core/admission/work-wait.ts'
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { abortedError } from '../../../core/contracts/waiting.ts'
import type { BudgetCallOptions } from './budget-options.ts'

/** One call's wait for a budget: what stops it, and the slot of its job or step. */
export class CallWait {
  readonly work: WorkWait | undefined
  readonly #options: BudgetCallOptions
  readonly #closing: AbortSignal
  /** Made on demand, since most calls do not wait. */
  #linked: LinkedSignal | undefined
  #end: EndWait | undefined

  constructor(options: BudgetCallOptions, closing: AbortSignal) {
    this.work = (options.during as WithWorkWait | undefined)?.[workWait]?.()
    this.#options = options
    this.#closing = closing
  }

  get mayRequeue(): boolean {
    return this.work?.mayRequeue === true
  }

  get signal(): AbortSignal {
    return this.#link().signal
  }

  throwIfStopped(): void {
    const { during, signal } = this.#options
    this.#closing.throwIfAborted()
    // A job or step must see its own reason, such as a cancellation.
    during?.signal.throwIfAborted()
    if (signal?.aborted === true) throw abortedError(signal)
    this.#linked?.signal.throwIfAborted()
  }

  /** The wait will last. Only the first call counts. */
  begin(): void {
    this.#end ??= this.work?.begin(() => {
      const message = 'the worker shut down while the call waited for its budget'
      if (this.mayRequeue) this.#link().abort(refusal('overloaded', message, { by: 'limit' }))
    })
  }

  /** Returns a promise if the handler must get its slot back. */
  resume(): Promise<void> | undefined {
    const resumed = this.#end?.(this.signal)
    this.#end = undefined
    return resumed
  }

  close(): void {
    void this.#end?.()
    this.#linked?.release()
  }

  #link(): LinkedSignal {
    return (this.#linked ??= new LinkedSignal([
      this.#closing,
      this.#options.during?.signal,
      this.#options.signal,
    ]))
  }
}
