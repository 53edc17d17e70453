import type { OperatorShape } from '../graph.ts'
import type { Cell, DueEntry, KeyedState } from '../state/keyed-state.ts'
import type { Emit, KeyedEvent } from '../stream-event.ts'

export interface OperatorParts {
  readonly state: KeyedState
  readonly shape: OperatorShape
  readonly emit: Emit
  /** Takes an event that came too late for the operator. */
  readonly late: (event: KeyedEvent) => void
  /** If the work throws, the event is bad, and other events are not affected. */
  readonly guarded: (event: KeyedEvent, work: () => void) => void
  readonly time: InstanceTime
}

export interface InstanceTime {
  readonly watermarkMs: number
  /** The latest time of an event that the instance has had. */
  readonly latestMs: number
  /** Timed entries before this may have fired ahead of the watermark, while the sources were silent. */
  readonly firedAheadMs: number
  /** Events up to this time may be in the state in the first format. */
  readonly firstFormatUntilMs: number
}

/** One instance of an operator with state. It names the entries that events need, so that the state of a whole batch is fetched in one go. */
export interface Operator {
  /** The result depends on when the event is taken. So it waits until all events and timers with an earlier clock are done. */
  holds?(event: KeyedEvent, side: number): boolean
  /** Held events wait only for the other side, and always. */
  readonly waitsForTable?: boolean
  /** It calls asynchronous functions of the user, which may meet an outage. */
  readonly isAsync?: boolean
  /** Adds the cells that it wants of the state. */
  needs(event: KeyedEvent, cells: (Cell | undefined)[]): void
  /** The cells that it needs begin at `at`. */
  take(
    event: KeyedEvent,
    side: number,
    cells: readonly (Cell | undefined)[],
    at: number,
  ): void | Promise<void>
  /** The time of a timed entry has passed. The entry goes afterwards. Without this, timed entries just go. */
  fire?(entry: DueEntry, own: Cell): void | Promise<void>
  /** Wants `own` of the state, if `fire` looks at it. */
  ownCell?(entry: DueEntry): Cell | undefined
  /** The entry is only to go with the watermark, and does not fire. */
  isPassive?(key: string): boolean
}
