// Sliding windows with many steps. An event is added to one pane (a slice of time), and a window is merged from its
// panes when it fires (Li and others, "No pane, no gain", 2005). An event sets the timer of its first open window,
// and each window sets that of the next.
import { firstWhere } from '../../../core/base/first-where.ts'
import type { OperatorShape } from '../graph.ts'
import type { Cell } from '../state/keyed-state.ts'
import { copyOf } from '../state/value-codec.ts'
import { cellPerKey, type Operator, type OperatorParts } from './operator.ts'
import { addToTotal, type AnyAggregate, emitWindow, mergeTotals, type Merging } from './totals.ts'
import { slidingOf } from './windows.ts'

/** One key's state: the end of its last window that has fired, and its panes in order. */
export type Panes = [firedMs: number, startsMs: number[], totals: unknown[]]

/** Creates the operator. `take` adds an event to its pane, and `fire` emits the window whose timer is due. */
export function paneWindows({ state, shape, emit, late }: OperatorParts, aggregate: AnyAggregate): Operator {
  const { sizeMs, everyMs, latenessMs, paneMs, firstEndMs, lastEndMs } = slidingOf(shape)
  const firstPaneFrom = (startsMs: readonly number[], timeMs: number): number =>
    firstWhere(startsMs.length, (i) => (startsMs[i] as number) >= timeMs)
  // Stores the panes, until the last window of the last pane can no longer change.
  const keep = (cell: Cell, panes: Panes): void =>
    state.set(cell, panes, lastEndMs(panes[1].at(-1) ?? 0) + latenessMs)
  const emitMerged = (key: string, [, startsMs, totals]: Panes, endMs: number, updatedMs?: number): void => {
    let value: unknown
    const startMs = endMs - sizeMs
    for (let i = firstPaneFrom(startsMs, startMs); (startsMs[i] ?? endMs) < endMs; i++)
      value = mergeTotals(aggregate, value, copyOf(totals[i]))
    if (value !== undefined) emitWindow(emit, aggregate, { key, startMs, endMs, value }, updatedMs)
  }
  return {
    mustWait: ({ timeMs, clockMs }) => clockMs >= firstEndMs(timeMs),
    ...cellPerKey(state),
    take(event, _, cells, at) {
      const { key, timeMs, clockMs } = event
      const lastMs = lastEndMs(timeMs)
      if (lastMs + latenessMs <= clockMs) return late(event)
      const cell = cells[at] as Cell
      const panes = (cell.value ?? [0, [], []]) as Panes
      const [, startsMs, totals] = panes
      const startMs = timeMs - (timeMs % paneMs)
      const i = firstPaneFrom(startsMs, startMs)
      if (startsMs[i] === startMs) totals[i] = addToTotal(aggregate, totals[i], event)
      else {
        totals.splice(i, 0, addToTotal(aggregate, undefined, event))
        startsMs.splice(i, 0, startMs)
      }
      keep(cell, panes)
      const firstOpenMs = firstEndMs(Math.max(timeMs, clockMs - latenessMs))
      // Windows that have already fired emit an update. The first that has not gets a timer.
      for (let endMs = firstOpenMs; endMs <= lastMs; endMs += everyMs) {
        if (!state.hasFired(endMs - 1, key)) return state.setTimer(endMs - 1, key)
        emitMerged(key, panes, endMs, clockMs)
      }
    },
    fire({ timeMs, key }, own) {
      const panes = own.value as Panes | undefined
      if (panes === undefined) return
      const [firedMs, startsMs, totals] = panes
      const endMs = timeMs + 1
      const expiredCount = firstPaneFrom(startsMs, Math.min(timeMs, state.passedMs) - latenessMs - sizeMs)
      startsMs.splice(0, expiredCount)
      totals.splice(0, expiredCount)
      panes[0] = Math.max(firedMs, endMs)
      keep(own, panes)
      const nextMs = endMs + everyMs
      const nextPaneMs = startsMs[firstPaneFrom(startsMs, nextMs - sizeMs)]
      const nextHasEvents = nextPaneMs !== undefined && nextPaneMs < nextMs
      if (nextHasEvents) state.setTimer(nextMs - 1, key)
      emitMerged(key, panes, endMs, endMs <= firedMs ? timeMs : undefined)
    },
  }
}

/** The oldest and the newest `max` windows that hold a pane and end after `afterMs`, in order. */
export function windowsOfPanes(
  shape: OperatorShape,
  [, startsMs, totals]: Panes,
  aggregate: Merging,
  { afterMs, max }: { readonly afterMs: number; readonly max: number },
): { readonly startMs: number; readonly endMs: number; readonly value: unknown }[] {
  const { sizeMs, everyMs, firstEndMs, lastEndMs } = slidingOf(shape)
  const oldest: number[] = []
  const newest: number[] = []
  for (const startMs of startsMs) {
    const fromMs = firstEndMs(Math.max(startMs, oldest.at(-1) ?? afterMs))
    for (let ms = fromMs; ms <= lastEndMs(startMs) && oldest.length < max; ms += everyMs) oldest.push(ms)
  }
  for (const startMs of startsMs.toReversed()) {
    const floorMs = Math.max(startMs, oldest.at(-1) ?? afterMs)
    const fromMs = Math.min(lastEndMs(startMs), (newest.at(-1) ?? Infinity) - everyMs)
    for (let ms = fromMs; ms > floorMs && newest.length < max; ms -= everyMs) newest.push(ms)
  }
  const join = (a: unknown, b: unknown): unknown =>
    a === undefined || b === undefined
      ? copyOf(a === undefined ? b : a)
      : mergeTotals(aggregate, copyOf(a), copyOf(b))
  // A queue of two stacks merges each pane twice, however many windows hold it.
  // `older[i]` is the total of the panes from `i` to `split`.
  const older: unknown[] = []
  let newer: unknown
  let first = 0
  let split = 0
  let next = 0
  return [...oldest, ...newest.toReversed()].map((endMs) => {
    for (; (startsMs[next] ?? endMs) < endMs; next++) newer = join(newer, totals[next])
    while ((startsMs[first] as number) < endMs - sizeMs) first++
    if (first >= split) {
      for (let i = next - 1; i >= first; i--) older[i] = join(totals[i], older[i + 1])
      split = next
      newer = undefined
    }
    return { startMs: endMs - sizeMs, endMs, value: join(older[first], newer) }
  })
}
