import type { Cell } from '../state/keyed-state.ts'
import { plainKey, timedKey } from '../state/state-keys.ts'
import { atOnce, type Emit, type KeyedEvent } from '../stream-event.ts'
import type { Aggregate, WindowResult } from '../stream-types.ts'
import type { Operator, OperatorParts } from './operator.ts'

export interface Sliding {
  readonly sizeMs: number
  readonly everyMs: number
}

export type Session<Total> = [startMs: number, endMs: number, total: Total]

/** A window is a timed entry at its last millisecond. Tumbling windows slide by their size. */
export function slidingWindows<Data, Total, Result>(
  { state, emit }: OperatorParts,
  { sizeMs, everyMs }: Sliding,
  aggregate: Aggregate<Data, Total, Result>,
): Operator {
  return {
    takesLate: [],
    firesAlone: true,
    async process(events) {
      const keys: string[] = []
      const owners: KeyedEvent[] = []
      for (const event of events) {
        const { timeMs } = event
        for (let startMs = timeMs - (timeMs % everyMs); startMs + sizeMs > timeMs; startMs -= everyMs) {
          keys.push(timedKey(startMs + sizeMs - 1, event.key))
          owners.push(event)
        }
      }
      const cells = await state.cells(keys)
      for (let i = 0; i < cells.length; i++) {
        const cell = cells[i] as Cell
        state.set(cell, added(aggregate, cell.value as Total | undefined, owners[i] as KeyedEvent))
      }
    },
    fire: ({ timeMs, key, value }) =>
      emitWindow(emit, aggregate, key, [timeMs + 1 - sizeMs, timeMs + 1, value as Total]),
  }
}

/** The open sessions of a key are one entry. Each has a timer at or before its last millisecond, which is set again when the session has grown. */
export function sessionWindows<Data, Total, Result>(
  { state, emit }: OperatorParts,
  gapMs: number,
  aggregate: Aggregate<Data, Total, Result>,
): Operator {
  const joined = (a: Session<Total>, b: Session<Total>): Session<Total> => [
    a[0],
    b[1],
    atOnce('merge', aggregate.merge?.(a[2], b[2])) as Total,
  ]
  return {
    takesLate: [],
    async process(events) {
      const cells = await state.cells(events.map(({ key }) => plainKey(key)))
      for (const [i, event] of events.entries()) {
        const cell = cells[i] as Cell
        const sessions = (cell.value ?? []) as Session<Total>[]
        const [fromMs, toMs] = [event.timeMs, event.timeMs + gapMs]
        const at = sessions.findLastIndex(([, endMs]) => endMs <= fromMs) + 1
        const met = sessions.slice(at).filter(([startMs]) => startMs < toMs)
        if (met.length === 0) state.mark(timedKey(toMs - 1, event.key))
        const [startMs, endMs, total] = met.length === 0 ? [fromMs, toMs] : met.reduce(joined)
        sessions.splice(at, met.length, [
          Math.min(startMs, fromMs),
          Math.max(endMs, toMs),
          added(aggregate, total, event),
        ])
        state.set(cell, sessions)
      }
    },
    fire({ timeMs, key }, own) {
      const sessions = (own.value ?? []) as Session<Total>[]
      const [first] = sessions
      if (first === undefined || first[0] > timeMs) return
      if (first[1] - 1 > timeMs) return state.mark(timedKey(first[1] - 1, key))
      state.set(own, sessions.length === 1 ? undefined : sessions.slice(1))
      emitWindow(emit, aggregate, key, first)
    },
  }
}

/** Throws where `add` returns nothing, which would start the total anew with each event. */
export function added<Data, Total>(
  aggregate: Pick<Aggregate<Data, Total>, 'initial' | 'add'>,
  total: Total | undefined,
  event: KeyedEvent,
): Total {
  const next = aggregate.add(total === undefined ? aggregate.initial() : total, event.data as Data, event)
  if (next === undefined || next instanceof Promise)
    throw new TypeError('add must return the total, and not be async')
  return next
}

export function resultOf<Total, Result>(aggregate: Aggregate<never, Total, Result>, total: Total): unknown {
  return aggregate.result === undefined ? total : atOnce('result', aggregate.result(total))
}

function emitWindow<Total, Result>(
  emit: Emit,
  aggregate: Aggregate<never, Total, Result>,
  key: string,
  [startMs, endMs, total]: Session<Total>,
): void {
  const data: WindowResult<unknown> = { key, startMs, endMs, value: resultOf(aggregate, total) }
  emit({ key, data, timeMs: endMs - 1, clockMs: endMs - 1 })
}
