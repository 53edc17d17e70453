// Operators whose state is one value for each key.
import { type Cell, valueAt } from '../state/keyed-state.ts'
import { plainKey, timedKey } from '../state/state-keys.ts'
import { checkedTimeMs, endOfTime, type KeyedEvent } from '../stream-event.ts'
import type { Aggregate, ProcessContext, Processor } from '../stream-types.ts'
import type { Operator, OperatorParts } from './operator.ts'
import { added, resultOf } from './windows.ts'

export function runningAggregate<Data, Total, Result>(
  { state, emit }: OperatorParts,
  aggregate: Aggregate<Data, Total, Result>,
  ttlMs: number | undefined,
): Operator {
  return {
    takesLate: [0],
    async process(events) {
      const cells = await state.cells(events.map(({ key }) => plainKey(key)))
      for (const [i, event] of events.entries()) {
        const cell = cells[i] as Cell
        const { key, timeMs, clockMs } = event
        const total = added(aggregate, valueAt(cell, clockMs) as Total | undefined, event)
        state.set(cell, total, expiryOf(cell, clockMs, ttlMs))
        emit({ key, timeMs, clockMs, data: resultOf(aggregate, total) })
      }
    },
  }
}

export function distinct({ state, emit }: OperatorParts, withinMs: number): Operator {
  return {
    takesLate: [],
    async process(events) {
      const cells = await state.cells(events.map(({ key }) => plainKey(key)))
      for (const [i, event] of events.entries()) {
        const cell = cells[i] as Cell
        if (valueAt(cell, event.timeMs) !== undefined) continue
        state.set(cell, true, event.timeMs + withinMs)
        emit(event)
      }
    },
  }
}

export function ownOperator<Data, State, Out>(
  parts: OperatorParts,
  processor: Processor<Data, State, Out>,
  ttlMs: number | undefined,
): Operator {
  const { state, emit } = parts
  /** `earliestMs`: a timer before it would never be reached. */
  const call = (
    { key, timeMs, clockMs }: Omit<KeyedEvent, 'data'>,
    cell: Cell,
    [earliestMs, latestMs]: readonly [number, number],
    handle: (context: ProcessContext<State, Out>) => void | Promise<void>,
  ): void | Promise<void> => {
    const context: ProcessContext<State, Out> = {
      key,
      timeMs,
      isLate: clockMs > timeMs,
      state: valueAt(cell, clockMs) as State | undefined,
      emit: (data) => emit({ key, timeMs, clockMs, data }),
      setTimer(wanted) {
        if (processor.onTimer === undefined) throw new TypeError('setTimer needs onTimer')
        const atMs = Math.max(earliestMs, checkedTimeMs('the time of a timer', wanted))
        if (atMs <= latestMs) state.mark(timedKey(atMs, key))
      },
    }
    const keep = (): void => {
      if (context.state !== undefined || cell.value !== undefined)
        state.set(cell, context.state, expiryOf(cell, clockMs, ttlMs))
    }
    const handling = handle(context)
    return handling === undefined ? keep() : Promise.resolve(handling).then(keep)
  }
  return {
    takesLate: [0],
    async process(events) {
      const cells = await state.cells(events.map(({ key }) => plainKey(key)))
      for (const [i, event] of events.entries()) {
        const onEvent = (context: ProcessContext<State, Out>) =>
          processor.onEvent(event.data as Data, context)
        const handling = call(event, cells[i] as Cell, [event.clockMs, endOfTime], onEvent)
        if (handling !== undefined) await handling
      }
    },
    fire({ timeMs, key }, own) {
      // A batch run must end, although each timer sets the next.
      const latestMs = parts.watermarkMs() === endOfTime ? parts.latestMs() : endOfTime
      return call({ key, timeMs, clockMs: timeMs }, own, [timeMs + 1, latestMs], (context) =>
        processor.onTimer?.(context),
      )
    },
  }
}

function expiryOf({ expiresMs }: Cell, clockMs: number, ttlMs: number | undefined): number {
  return ttlMs === undefined ? 0 : Math.max(expiresMs, clockMs + ttlMs)
}
