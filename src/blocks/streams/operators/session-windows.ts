import type { Cell } from '../state/keyed-state.ts'
import { plainKey, timedKey } from '../state/state-keys.ts'
import type { Operator, OperatorParts } from './operator.ts'
import { added, type AnyAggregate, emitWindow, merged } from './totals.ts'

/** `'fired'`: its result is out. `'changed'`: a result of a part of it is out. */
export type Session = [startMs: number, endMs: number, total: unknown, phase?: 'fired' | 'changed']

/** The sessions of a key are one entry. Each that has not fired has a timer at or before its last millisecond, which is set again when the session has grown. */
export function sessionWindows(
  { state, shape, emit, late, time }: OperatorParts,
  aggregate: AnyAggregate,
): Operator {
  const { gapMs = 1, latenessMs = 0 } = shape
  const isOver = ([, endMs, , phase]: Session, clockMs: number): boolean =>
    phase === 'fired' && endMs + latenessMs <= clockMs
  const keep = (cell: Cell, all: Session[], passedMs: number): void => {
    const sessions = all.filter((session) => !isOver(session, passedMs))
    const isWaiting = sessions.some(([, , , phase]) => phase !== 'fired')
    const lastMs = sessions.reduce((max, [, endMs]) => Math.max(max, endMs), 0)
    state.set(
      cell,
      sessions.length === 0 ? undefined : sessions,
      isWaiting || lastMs === 0 ? 0 : lastMs + latenessMs,
    )
  }
  const emitOne = (key: string, [startMs, endMs, value]: Session, updatedMs?: number): void =>
    emitWindow(emit, aggregate, { key, startMs, endMs, value }, updatedMs)
  return {
    holds: ({ timeMs, clockMs }) => clockMs > timeMs,
    needs: ({ key }, _, keys) => void keys.push(plainKey(key)),
    take(event, _, cells, at) {
      const { key, timeMs, clockMs } = event
      const cell = cells[at] as Cell
      const all = (cell.value ?? []) as Session[]
      const toMs = timeMs + gapMs
      const met = all.filter((each) => each[0] < toMs && timeMs < each[1] && !isOver(each, clockMs))
      const [first] = met
      if (first === undefined && toMs + latenessMs <= clockMs) return late(event)
      let before: unknown
      for (const [, , total] of met) before = merged(aggregate, before, total)
      const startMs = Math.min(first?.[0] ?? timeMs, timeMs)
      const endMs = Math.max(met.at(-1)?.[1] ?? toMs, toMs)
      const total = added(aggregate, before, event)
      if (first !== undefined && met.length === 1 && first[3] !== 'fired') {
        first.splice(0, 3, startMs, endMs, total)
        return state.set(cell, all)
      }
      const timer = timedKey(endMs - 1, key)
      const isDue = timer < state.frontier
      const session: Session = [startMs, endMs, total]
      if (isDue) session.push('fired')
      else if (met.some(([, , , phase]) => phase !== undefined)) session.push('changed')
      const sessions = all.filter((each) => !met.includes(each))
      sessions.splice(sessions.findLastIndex(([fromMs]) => fromMs <= startMs) + 1, 0, session)
      if (!isDue) {
        state.set(cell, sessions)
        return state.mark(timer)
      }
      keep(cell, sessions, state.passedMs)
      emitOne(key, session, clockMs)
    },
    ownKey: ({ key }) => plainKey(key),
    fire({ timeMs, key }, own) {
      const sessions = (own.value ?? []) as Session[]
      const due = sessions.find(([startMs, , , phase]) => phase !== 'fired' && startMs <= timeMs)
      if (due === undefined) return
      if (due[1] - 1 > timeMs) return state.mark(timedKey(due[1] - 1, key))
      const updatedMs = due[3] === 'changed' ? timeMs : undefined
      due[3] = 'fired'
      keep(own, sessions, timeMs < time.watermarkMs ? timeMs + 1 : state.passedMs)
      emitOne(key, due, updatedMs)
    },
  }
}
