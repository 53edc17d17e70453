// The contract between a stream job's runtime (`StageWork`) and its stateful operators. A cell is one entry of the
// state. A timed entry belongs to an event time, and fires when the watermark passes that.
import { untimed } from '../state/state-keys.ts'
import type { OperatorShape } from '../graph.ts'
import type { Cell, DueEntry, KeyedState } from '../state/keyed-state.ts'
import type { Emit, KeyedEvent } from '../stream-event.ts'

export interface OperatorParts {
  readonly state: KeyedState
  readonly shape: OperatorShape
  readonly emit: Emit
  /** Takes an event that came too late for the operator. */
  readonly late: (event: KeyedEvent) => void
  /** Runs `work`. If it throws, the event counts as bad, and other events are not affected. */
  readonly guarded: (event: KeyedEvent, work: () => void) => void
  readonly time: InstanceTime
}

export interface InstanceTime {
  readonly watermarkMs: number
  /** The latest time of any event that the instance has received. */
  readonly latestMs: number
  /** Timed entries before this time may have fired ahead of the watermark, while the sources were silent. */
  readonly firedAheadMs: number
  /** Events up to this time may be stored in the state's first format, which is still read. */
  readonly firstFormatUntilMs: number
}

/** One instance of an operator. It declares the cells that events need, so a whole batch's state is fetched at once. */
export interface Operator {
  /** True if the event's result depends on order. It then waits for all events and timers with an earlier clock. */
  mustWait?(event: KeyedEvent, side: number): boolean
  /** True for a lookup: held events always wait for the other side, and only for that. */
  readonly waitsForTable?: boolean
  /** True if the operator calls asynchronous functions of the user, which may meet an outage. */
  readonly isAsync?: boolean
  /** Appends the cells that the event needs. */
  requestCells(event: KeyedEvent, cells: (Cell | undefined)[]): void
  /** Processes an event. The cells from `requestCells` begin at `at`. */
  take(
    event: KeyedEvent,
    side: number,
    cells: readonly (Cell | undefined)[],
    at: number,
  ): void | Promise<void>
  /** Called when a timed entry's time has passed. The entry is dropped afterwards, with or without this method. */
  fire?(entry: DueEntry, own: Cell): void | Promise<void>
  /** Requests the cell that `fire` gets as `own`, if it needs one. */
  cellForFire?(entry: DueEntry): Cell | undefined
  /** True if the entry only expires with the watermark, and does not fire. */
  isPassive?(key: string): boolean
}

/** The cell requests of an operator whose state is one untimed entry for each key. */
export function cellPerKey(state: KeyedState): Pick<Operator, 'requestCells' | 'cellForFire'> {
  return {
    requestCells: ({ key }, cells) => void cells.push(state.request(untimed, key)),
    cellForFire: ({ key }) => state.request(untimed, key),
  }
}
