// Compares what a replay computes with what the run has already told others. After a difference the replay goes on, so
// that it finds the others too, but no work begins. `model/facts.ts` says what counts as a difference.
import { exactJson } from '../../../core/base/exact-json.ts'
import { changesOf, type FactChange, factText } from '../model/facts.ts'
import type { StepRecord } from '../model/run-record.ts'
import { mayHaveEffect } from '../model/unresolved.ts'
import type { Components } from './components.ts'

/** A value that a call sends out of the run. */
export interface Fact {
  /** Such as `the input of child "ship"`. */
  readonly name: string
  readonly value: unknown
}

/** An operator accepts only the changes that the run's status shows. */
const maxChanges = 5

export class FactCheck {
  readonly changes: FactChange[] = []
  readonly #deps: Pick<Components, 'journal' | 'replay'>

  constructor(deps: Pick<Components, 'journal' | 'replay'>) {
    this.#deps = deps
  }

  /** Why the run must not go on, if a fact has changed. */
  get problem(): string | undefined {
    if (this.changes.length === 0) return undefined
    const list = this.changes.map(({ subject, values }) => `${subject} ${values}`).join('; ')
    return `the replay changes ${list}. Restore the code, keep it as an earlier version, or accept the change`
  }

  /** Checks a call that the history has. Returns the text that a new step must store. */
  check({ name, value }: Fact, recorded: StepRecord | undefined): string | undefined {
    const { record, lifecycle, world } = this.#deps.journal
    const sent = textOrNothing(value)
    if (sent === undefined || recorded === undefined || recorded.sent === sent) return sent
    const hasLeft = recorded.kind === 'child' ? recorded.child !== undefined : mayHaveEffect(recorded)
    if (!hasLeft && recorded.state === 'open') lifecycle.noteStep(recorded, { sent })
    if (!hasLeft || recorded.sent === undefined) return sent
    const isAccepted = ({ subject }: FactChange): boolean =>
      record.code.accepted?.some(([accepted, steps]) => accepted === subject && recorded.index < steps) ===
      true
    const changes = changesOf(name, recorded.sent, exactJson(value), world.clock.wallMs())
    this.report(changes.filter((change) => !isAccepted(change)))
    return sent
  }

  report(changes: readonly FactChange[]): void {
    for (const change of changes) {
      const isKnown = this.changes.some(({ subject }) => subject === change.subject)
      if (!isKnown && this.changes.length < maxChanges) this.changes.push(change)
      this.#deps.replay.doubt('facts')
    }
  }
}

/** A child's schema may convert an input that JSON cannot hold. Such an input is not compared. */
function textOrNothing(value: unknown): string | undefined {
  try {
    return factText(value)
  } catch {
    return undefined
  }
}
