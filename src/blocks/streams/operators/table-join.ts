import { timedLookups } from '../migrations/operator-state.ts'
import type { Cell } from '../state/keyed-state.ts'
import { notAsync, type KeyedEvent, withData } from '../stream-event.ts'
import { cellPerKey, type Operator, type OperatorParts } from './operator.ts'

/** One version of a row. An event sees it from `clockMs` on (by default, its time). Preloaded rows have clock 0. */
export type Version = readonly [timeMs: number, row: unknown, clockMs?: number]

/** How many replaced versions a key keeps for events that are out of order. An event that needs more is late. */
const maxHistory = 8
const deletedKeptMs = 86_400_000

// The `lookup` operator, which joins events (side 0) with a table (side 1). An event waits until the table's
// watermark has passed its clock. The table then has every version that the event may see.
export function tableJoin(
  { state, emit, late }: OperatorParts,
  combine: (data: never, row: never) => unknown,
): Operator {
  const addVersion = (cell: Cell, { data, timeMs, clockMs }: KeyedEvent): void => {
    const all = (cell.value ?? []) as Version[]
    const version: Version = clockMs === timeMs ? [timeMs, data] : [timeMs, data, clockMs]
    all.splice(all.findLastIndex(([fromMs]) => fromMs <= timeMs) + 1, 0, version)
    const versions = all.length === 1 ? all : stillNeeded(all, state.passedMs)
    const [lastMs, last] = versions.at(-1) as Version
    state.set(cell, versions, last === undefined ? Math.max(lastMs, clockMs) + deletedKeptMs : 0)
  }
  const enrich = (event: KeyedEvent, { value }: Cell): void => {
    const { timeMs, clockMs } = event
    const visible = ((value ?? []) as Version[]).filter((each) => clockOf(each) <= Math.max(timeMs, clockMs))
    const at = visible.findLastIndex((each) => each[0] <= timeMs || clockOf(each) === 0)
    if (visible.length - 1 - at > maxHistory) return late(event)
    emit(withData(event, notAsync('lookup', combine(event.data as never, visible[at]?.[1] as never))))
  }
  return {
    mustWait: (_, side) => side === 0,
    waitsForTable: true,
    ...cellPerKey(state),
    take: (event, side, cells, at) =>
      side === 0 ? enrich(event, cells[at] as Cell) : addVersion(cells[at] as Cell, event),
    fire: timedLookups(enrich),
  }
}

function clockOf([timeMs, , clockMs = timeMs]: Version): number {
  return clockMs
}

/** Drops the oldest versions up to `passedMs`, except the newest of those and `maxHistory` before it. */
function stillNeeded(all: readonly Version[], passedMs: number): Version[] {
  const preloaded = all.findLast((each) => clockOf(each) === 0)
  const versions = all.filter((each) => clockOf(each) > 0 || each === preloaded)
  let surplus = versions.filter((each) => clockOf(each) <= passedMs).length - 1 - maxHistory
  return versions.filter((each) => clockOf(each) > passedMs || surplus-- <= 0)
}
