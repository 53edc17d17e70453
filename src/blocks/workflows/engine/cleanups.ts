// Implements `workflow.defer`. A cleanup is a step that does nothing, and whose compensation is the user's code. So a
// rollback runs it like any other compensation. When the function ends without a rollback, a last step runs it.
import { runCleanups } from '../model/run-record.ts'
import type { Undo } from './activity-options.ts'
import type { Call } from './calls.ts'
import type { Components } from './components.ts'

type Deps = Pick<Components, 'journal' | 'calls' | 'compensations'>

export class Cleanups {
  readonly #deps: Deps
  #hasAny = false

  constructor(deps: Deps) {
    this.#deps = deps
  }

  defer(name: string, undo: Undo): void {
    const { journal, calls, compensations } = this.#deps
    const begin = ({ step, finish }: Call): void => {
      journal.lifecycle.startAttempt(step, step)
      journal.lifecycle.complete(step)
      compensations.declare(step, 'step', undo)
      finish()
    }
    this.#hasAny = true
    void calls.make(name, { kind: 'step', isUnstoppable: true, traits: { role: 'cleanup' }, undo, begin })
  }

  /** Runs the cleanups, newest first. Returns `undefined` if there are none. */
  run(): Promise<void> | undefined {
    if (!this.#hasAny) return undefined
    const { journal, calls, compensations } = this.#deps
    const begin = async ({ step, finish }: Call): Promise<void> => {
      await compensations.undoWhileRunning(journal.record.steps.filter(({ role }) => role === 'cleanup'))
      journal.lifecycle.complete(step)
      finish()
    }
    return calls.make(runCleanups, { kind: 'step', isUnstoppable: true, traits: { isInternal: true }, begin })
  }
}
