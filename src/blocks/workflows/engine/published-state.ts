// The state that a workflow publishes with `setState`. A replay passes through older states, which nobody may see.
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { inputText } from '../model/json-text.ts'
import { maxValueBytes } from '../model/values.ts'
import type { Components } from './components.ts'
import { StateDrift } from './state-drift.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'replay' | 'outcomes' | 'attempts'>

export class PublishedState {
  readonly drift: StateDrift
  readonly #deps: Deps
  /** The value last set, as JSON text. */
  #latest: string | undefined

  constructor(deps: Deps) {
    this.#deps = deps
    this.drift = new StateDrift(deps.journal.record)
  }

  set(value: unknown): void {
    const { journal, outcomes, attempts } = this.#deps
    const { lifecycle, record, dialect } = journal
    // A run with a dialect of its own only warns of a lossy value, since its history may have passed such a state.
    if (dialect === undefined) checkLoss('state', value)
    const state = inputText('state', value, maxValueBytes, dialect)
    if (!outcomes.hasAdvanced) this.drift.see(state)
    if (!this.#isReplaying) lifecycle.note({ output: { isStateFromStep: attempts.size > 0 || undefined } })
    else if (record.output.isStateFromStep === true) return
    this.#latest = state
    this.publish()
  }

  /** Writes the latest value to the record, unless the replay has yet to catch up. */
  publish(): void {
    if (this.#latest !== undefined && !this.#isReplaying) this.#deps.journal.lifecycle.publish(this.#latest)
  }

  /** Takes back what the function has published since it had this state. */
  restore(state: string | undefined): void {
    this.#latest = undefined
    this.#deps.journal.lifecycle.publish(state)
  }

  get #isReplaying(): boolean {
    return this.#deps.replay.isBehind || this.#deps.scheduler.isReplaying
  }
}
