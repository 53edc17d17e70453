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

// One call's wait for a budget. If a job or step makes the call (`work`), a long wait frees its worker's slot for
// other work. The class also tracks the signals that stop the wait.
export class CallWait {
  readonly work: WorkWait | undefined
  readonly #options: BudgetCallOptions
  readonly #closing: AbortSignal
  /** The combined signal. It is created on demand, since most calls do not wait. */
  #linked: LinkedSignal | undefined
  #endWait: EndWait | undefined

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

  /** Frees the handler's slot, because the wait will be long. Repeated calls do nothing. */
  begin(): void {
    this.#endWait ??= this.work?.begin(() => {
      const message = 'the worker shut down while the call waited for its budget'
      if (this.mayRequeue) this.#link().abort(refusal('overloaded', message, { by: 'limit' }))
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
    return (this.#linked ??= new LinkedSignal([this.#closing, during?.signal, signal]))
  }
}
