import type { Cell, DueEntry } from '../state/keyed-state.ts'
import type { KeyedEvent } from '../stream-event.ts'
import { cellPerKey, type Operator, type OperatorParts } from './operator.ts'
import { addToTotal, type AnyAggregate, emitWindow, mergeTotals } from './totals.ts'

/** `'fired'` means that the session's result was emitted, and `'changed'` that a part of it had one. */
export type Session = [startMs: number, endMs: number, total: unknown, phase?: 'fired' | 'changed']

type SessionParts = OperatorParts & { aggregate: AnyAggregate; gapMs: number; latenessMs: number }

/** The indexes in a {@link Session}, which is a tuple so that it is small in the state. */
const field = { start: 0, end: 1, total: 2, phase: 3 } as const

// Session windows. All sessions of a key are one entry of the state. Each that has not fired has a timer at or before
// its last millisecond, which is set again if the session has grown.
export function sessionWindows(operatorParts: OperatorParts, aggregate: AnyAggregate): Operator {
  const { gapMs = 1, latenessMs = 0 } = operatorParts.shape
  const parts = { ...operatorParts, aggregate, gapMs, latenessMs }
  return {
    ...cellPerKey(parts.state),
    mustWait: ({ timeMs, clockMs }) => clockMs > timeMs,
    take: (event, _, cells, at) => addEvent(parts, event, cells[at] as Cell),
    fire: (entry, cell) => fireSession(parts, entry, cell),
  }
}

/** Adds the event to the sessions that it overlaps, merging them, or starts a new one. */
function addEvent(parts: SessionParts, event: KeyedEvent, cell: Cell): void {
  const { state, late, aggregate, gapMs, latenessMs } = parts
  const { key, timeMs, clockMs } = event
  const all = (cell.value ?? []) as Session[]
  const toMs = timeMs + gapMs
  const overlapping = all.filter(
    (each) => each[field.start] < toMs && timeMs < each[field.end] && !isClosed(parts, each, clockMs),
  )
  const [first] = overlapping
  if (first === undefined && toMs + latenessMs <= clockMs) return late(event)
  let mergedTotal: unknown
  for (const each of overlapping) mergedTotal = mergeTotals(aggregate, mergedTotal, each[field.total])
  const startMs = Math.min(first?.[field.start] ?? timeMs, timeMs)
  const endMs = Math.max(overlapping.at(-1)?.[field.end] ?? toMs, toMs)
  const total = addToTotal(aggregate, mergedTotal, event)
  // The common case: one session grows in place, and its timer is already set.
  if (first !== undefined && overlapping.length === 1 && first[field.phase] !== 'fired') {
    first[field.start] = startMs
    first[field.end] = endMs
    first[field.total] = total
    return state.set(cell, all)
  }
  const session: Session = [startMs, endMs, total]
  const sessions = all.filter((each) => !overlapping.includes(each))
  sessions.splice(sessions.findLastIndex(([fromMs]) => fromMs <= startMs) + 1, 0, session)
  if (state.hasFired(endMs - 1, key))
    return emitSession(parts, key, cell, sessions, session, { passedMs: state.passedMs, updatedMs: clockMs })
  if (overlapping.some((each) => each[field.phase] !== undefined)) session[field.phase] = 'changed'
  state.set(cell, sessions)
  state.setTimer(endMs - 1, key)
}

/** Emits the earliest session that has not fired, or sets its timer again if it has grown. */
function fireSession(parts: SessionParts, { timeMs, key }: DueEntry, own: Cell): void {
  const { state, time } = parts
  const sessions = (own.value ?? []) as Session[]
  const due = sessions.find((each) => each[field.phase] !== 'fired' && each[field.start] <= timeMs)
  if (due === undefined) return
  if (due[field.end] - 1 > timeMs) return state.setTimer(due[field.end] - 1, key)
  // A timer may fire ahead of the watermark while the sources are silent. Its time has then not passed.
  const passedMs = timeMs < time.watermarkMs ? timeMs + 1 : state.passedMs
  const updatedMs = due[field.phase] === 'changed' ? timeMs : undefined
  emitSession(parts, key, own, sessions, due, { passedMs, updatedMs })
}

function isClosed({ latenessMs }: SessionParts, session: Session, clockMs: number): boolean {
  return session[field.phase] === 'fired' && session[field.end] + latenessMs <= clockMs
}

/** Emits a session's result, and forgets the sessions that no event from `passedMs` on can change. */
function emitSession(
  parts: SessionParts,
  key: string,
  cell: Cell,
  all: Session[],
  due: Session,
  { passedMs, updatedMs }: { readonly passedMs: number; readonly updatedMs: number | undefined },
): void {
  const { state, emit, aggregate, latenessMs } = parts
  due[field.phase] = 'fired'
  const kept = all.filter((session) => !isClosed(parts, session, passedMs))
  const isWaiting = kept.some((session) => session[field.phase] !== 'fired')
  const lastMs = kept.reduce((max, session) => Math.max(max, session[field.end]), 0)
  if (kept.length === 0) state.set(cell, undefined)
  else state.set(cell, kept, isWaiting ? 0 : lastMs + latenessMs)
  const [startMs, endMs, value] = due
  emitWindow(emit, aggregate, { key, startMs, endMs, value }, updatedMs)
}
