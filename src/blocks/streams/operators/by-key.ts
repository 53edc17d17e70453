// The stream operators whose state is one value ("cell") for each key: `aggregate`, `distinct` and `process`. They
// take their events in the order of `clockMs`: an event's time, or its source's watermark if that was later.
import { distinctEndsMs } from '../migrations/operator-state.ts'
import { type Cell, valueAt } from '../state/keyed-state.ts'
import { checkedTimeMs, endOfTime, type KeyedEvent, timedEvent, withData } from '../stream-event.ts'
import type { ProcessContext, Processor } from '../stream-types.ts'
import { cellPerKey, type Operator, type OperatorParts } from './operator.ts'
import { addToTotal, type AnyAggregate, resultOf } from './totals.ts'

export function runningAggregate(
  { state, emit }: OperatorParts,
  aggregate: AnyAggregate,
  ttlMs: number | undefined,
): Operator {
  return {
    ...cellPerKey(state),
    mustWait: () => true,
    take(event, _, cells, at) {
      const cell = cells[at] as Cell
      const total = addToTotal(aggregate, valueAt(cell, event.clockMs), event)
      state.set(cell, total, expiryOf(cell, event, ttlMs))
      emit(withData(event, resultOf(aggregate, total)))
    },
  }
}

/** Passes an event unless an earlier one is within `withinMs`. A key stores each passed time plus `withinMs`. */
export function distinct({ state, emit, late }: OperatorParts, withinMs: number): Operator {
  return {
    ...cellPerKey(state),
    mustWait: () => true,
    take(event, _, cells, at) {
      const { timeMs, clockMs } = event
      if (timeMs + withinMs <= clockMs) return late(event)
      const cell = cells[at] as Cell
      const endsMs = distinctEndsMs(cell)
      if (endsMs.some((endMs) => Math.abs(endMs - withinMs - timeMs) < withinMs)) return
      const kept = endsMs.length === 0 ? [] : endsMs.filter((endMs) => endMs + withinMs > state.passedMs)
      kept.push(timeMs + withinMs)
      state.set(cell, kept, Math.max(cell.expiresMs, timeMs + 2 * withinMs))
      emit(event)
    },
  }
}

/** The `process` operator, which runs the user's handlers. */
export function ownOperator<Data, State, Out>(
  { state, emit, time }: OperatorParts,
  processor: Processor<Data, State, Out>,
  ttlMs: number | undefined,
): Operator {
  /** Calls a handler. Timers are moved up to `earliestMs`, since an earlier one would never fire. */
  const call = (
    event: KeyedEvent,
    cell: Cell,
    [earliestMs, latestMs]: readonly [number, number],
    handle: (context: ProcessContext<State, Out>) => void | Promise<void>,
  ): void | Promise<void> => {
    const { key, timeMs, clockMs } = event
    const context: ProcessContext<State, Out> = {
      key,
      timeMs,
      isLate: clockMs > timeMs,
      state: valueAt(cell, clockMs) as State | undefined,
      emit: (data) => emit(withData(event, data)),
      setTimer(wanted) {
        if (processor.onTimer === undefined)
          throw new TypeError('setTimer() was called, but the operator has no onTimer handler; add one')
        const atMs = Math.max(earliestMs, checkedTimeMs('the time of a timer', wanted))
        if (atMs <= latestMs) state.setTimer(atMs, key)
      },
    }
    // Mark the state as changed first: a handler may change it in place and then throw.
    if (context.state !== undefined) state.set(cell, cell.value, cell.expiresMs)
    const keep = (): void => {
      if (context.state !== undefined || cell.value !== undefined)
        state.set(cell, context.state, expiryOf(cell, event, ttlMs))
    }
    const handling = handle(context)
    return handling === undefined ? keep() : Promise.resolve(handling).then(keep)
  }
  return {
    ...cellPerKey(state),
    mustWait: () => true,
    isAsync: true,
    take: (event, _, cells, at) =>
      call(event, cells[at] as Cell, [event.clockMs, endOfTime], (context) =>
        processor.onEvent(event.data as Data, context),
      ),
    fire:
      processor.onTimer === undefined
        ? undefined
        : ({ timeMs, key }, own) => {
            // A batch run must end, even if each timer sets the next.
            const latestMs = time.watermarkMs === endOfTime ? time.latestMs : endOfTime
            return call(timedEvent(key, timeMs, undefined), own, [timeMs + 1, latestMs], (context) =>
              processor.onTimer?.(context),
            )
          },
  }
}

function expiryOf({ expiresMs }: Cell, { timeMs, clockMs }: KeyedEvent, ttlMs: number | undefined): number {
  return ttlMs === undefined ? 0 : Math.max(expiresMs, Math.max(timeMs, clockMs) + ttlMs)
}
