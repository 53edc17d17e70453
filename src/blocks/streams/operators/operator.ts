import type { Cell, KeyedState } from '../state/keyed-state.ts'
import type { Emit, KeyedEvent } from '../stream-event.ts'

export interface OperatorParts {
  readonly state: KeyedState
  readonly emit: Emit
  /** Of its instance. */
  watermarkMs(): number
  /** The latest time of an event that its instance has had. */
  latestMs(): number
}

/** One instance of an operator with state. It takes events by the batch, so that their state is fetched in one go. */
export interface Operator {
  /** The inputs whose late events it takes; those of the others go to its `late` stream. */
  readonly takesLate: readonly number[]
  process(events: readonly KeyedEvent[], input: number): Promise<void>
  /** The watermark has passed the time of a timed entry; `own` is the plain entry of its key. Without it, timed entries just go. */
  fire?(entry: DueEntry, own: Cell): void | Promise<void>
  /** `fire` does not look at `own`. */
  readonly firesAlone?: boolean
}

export interface DueEntry {
  readonly timeMs: number
  readonly key: string
  readonly value: unknown
}
