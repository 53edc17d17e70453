// Tumbling and sliding windows, with one total for each window. An open window is a timed entry of the state at its
// last millisecond. If it can still change after it has fired, its total moves to an untimed entry that expires.
import type { OperatorShape } from '../graph.ts'
import type { Cell } from '../state/keyed-state.ts'
import { untimed } from '../state/state-keys.ts'
import type { Operator, OperatorParts } from './operator.ts'
import { addToTotal, type AnyAggregate, emitWindow } from './totals.ts'

export interface Sliding {
  readonly sizeMs: number
  readonly everyMs: number
  readonly latenessMs: number
  /** The length of a pane: a slice of time within which no window begins or ends. */
  readonly paneMs: number
  /** The ends of the earliest and latest window that hold the time. In a gap between windows, first is after last. */
  firstEndMs(this: void, timeMs: number): number
  lastEndMs(this: void, timeMs: number): number
}

/** Tumbling windows slide by their size. */
export function slidingOf({ sizeMs = 1, everyMs = 1, latenessMs = 0 }: OperatorShape): Sliding {
  return {
    sizeMs,
    everyMs,
    latenessMs,
    paneMs: commonDivisor(sizeMs, everyMs),
    firstEndMs: (timeMs) => (Math.floor((timeMs - sizeMs) / everyMs) + 1) * everyMs + sizeMs,
    lastEndMs: (timeMs) => Math.floor(timeMs / everyMs) * everyMs + sizeMs,
  }
}

// Creates the operator. It runs for each window of an event that is still open at `clockMs`, which is the event's
// time, or its source's watermark if that was later.
export function slidingWindows(
  { state, shape, emit, late, time }: OperatorParts,
  aggregate: AnyAggregate,
): Operator {
  const { sizeMs, everyMs, latenessMs, firstEndMs, lastEndMs } = slidingOf(shape)
  const firedCell = (endMs: number, key: string): Cell => state.request(untimed, `${endMs}:${key}`)
  const mayHaveFired = (endMs: number, clockMs: number): boolean =>
    endMs <= clockMs || endMs <= time.firedAheadMs
  return {
    mustWait: latenessMs === 0 ? undefined : ({ timeMs, clockMs }) => clockMs >= firstEndMs(timeMs),
    requestCells({ key, timeMs, clockMs }, cells) {
      for (let endMs = lastEndMs(timeMs); endMs > timeMs && endMs + latenessMs > clockMs; endMs -= everyMs) {
        cells.push(state.request(endMs - 1, key))
        if (mayHaveFired(endMs, clockMs)) cells.push(firedCell(endMs, key))
      }
    },
    take(event, _, cells, first) {
      const { key, timeMs, clockMs } = event
      // The cells come in the order in which `requestCells` requested them.
      let at = first
      let endMs = lastEndMs(timeMs)
      if (endMs > timeMs && endMs + latenessMs <= clockMs) return late(event)
      for (; endMs > timeMs && endMs + latenessMs > clockMs; endMs -= everyMs) {
        const open = cells[at++] as Cell
        const fired = mayHaveFired(endMs, clockMs) ? (cells[at++] as Cell) : undefined
        if (fired === undefined || !state.hasFired(endMs - 1, key)) {
          state.set(open, addToTotal(aggregate, open.value === undefined ? fired?.value : open.value, event))
          continue
        }
        const value = addToTotal(aggregate, fired.value, event)
        state.set(fired, value, endMs + latenessMs)
        emitWindow(emit, aggregate, { key, startMs: endMs - sizeMs, endMs, value }, clockMs)
      }
    },
    cellForFire: ({ timeMs, key }) =>
      latenessMs > 0 || timeMs < time.firedAheadMs ? firedCell(timeMs + 1, key) : undefined,
    fire({ timeMs, key, value }, fired: Cell | undefined) {
      const endMs = timeMs + 1
      const updatedMs = fired?.value === undefined ? undefined : timeMs
      if (fired !== undefined) state.set(fired, value, endMs + latenessMs)
      emitWindow(emit, aggregate, { key, startMs: endMs - sizeMs, endMs, value }, updatedMs)
    },
  }
}

function commonDivisor(a: number, b: number): number {
  return b === 0 ? a : commonDivisor(b, a % b)
}
