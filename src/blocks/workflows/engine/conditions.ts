// Implements `workflow.until`. Whenever the function is idle, the scheduler lets this look at the conditions. The wait
// is a step, so a replay takes its stored outcome and never evaluates the condition.
import type { Call } from './calls.ts'
import type { Components } from './components.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'calls' | 'hold' | 'task' | 'errors'>

export class Conditions {
  readonly #deps: Deps
  readonly #open = new Map<Call, () => unknown>()

  constructor(deps: Deps) {
    this.#deps = deps
  }

  get isAnyOpen(): boolean {
    return this.#open.size > 0
  }

  until(name: string, condition: () => unknown, forMs: number | undefined): Promise<void> {
    const { journal, scheduler, calls, task } = this.#deps
    const begin = (call: Call): void => {
      journal.lifecycle.startTimer(call.step, forMs)
      const endWait = call.whenDue(() => {
        // A task that has yielded takes no messages, so the next one decides.
        if (task.hasYielded) return void scheduler.halt()
        this.#open.delete(call)
        journal.lifecycle.fail(call.step, { error: 'its condition did not come true in time' })
        call.finish()
      })
      call.stop = () => void (this.#open.delete(call) && endWait())
      this.#open.set(call, condition)
    }
    return calls.make(name, { kind: 'wait', traits: { role: 'condition' }, begin })
  }

  /** Ends the oldest wait whose condition holds, and returns whether there was one. */
  endOne(): boolean {
    if (this.#open.size === 0) return false
    const { journal, hold, task, errors } = this.#deps
    if (hold.isPausing || task.hasYielded || !task.mayContinue()) return false
    try {
      const [call] = [...this.#open].find(([, condition]) => holds(condition)) ?? []
      if (call === undefined) return false
      call.stop?.()
      journal.lifecycle.complete(call.step)
      call.finish()
    } catch (error) {
      errors.handle(error)
    }
    return true
  }
}

function holds(condition: () => unknown): boolean {
  const result = condition()
  if (result instanceof Promise) throw new TypeError('the condition of workflow.until must not be async')
  return Boolean(result)
}
