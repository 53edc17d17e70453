import type { Cell, DueEntry } from '../state/keyed-state.ts'
import { plain } from '../state/state-keys.ts'
import type { KeyedEvent } from '../stream-event.ts'
import type { Operator, OperatorParts } from './operator.ts'
import { added, type AnyAggregate, emitWindow, merged } from './totals.ts'

/** `'fired'` means that the session's result was emitted, and `'changed'` that a part of it had one. */
export type Session = [startMs: number, endMs: number, total: unknown, phase?: 'fired' | 'changed']

/** The indexes in a {@link Session}, which is a tuple so that it is small in the state. */
const field = { start: 0, end: 1, total: 2, phase: 3 } as const

// Session windows. All sessions of a key are one entry of the state. Each that has not fired has a timer at or before
// its last millisecond, which is set again if the session has grown.
export class SessionWindows implements Operator {
  readonly #parts: OperatorParts
  readonly #aggregate: AnyAggregate
  readonly #gapMs: number
  readonly #latenessMs: number

  constructor(parts: OperatorParts, aggregate: AnyAggregate) {
    this.#parts = parts
    this.#aggregate = aggregate
    this.#gapMs = parts.shape.gapMs ?? 1
    this.#latenessMs = parts.shape.latenessMs ?? 0
  }

  holds({ timeMs, clockMs }: KeyedEvent): boolean {
    return clockMs > timeMs
  }

  needs({ key }: KeyedEvent, cells: (Cell | undefined)[]): void {
    cells.push(this.#parts.state.want(plain, key))
  }

  take(event: KeyedEvent, _: number, cells: readonly (Cell | undefined)[], at: number): void {
    const { state, late } = this.#parts
    const { key, timeMs, clockMs } = event
    const cell = cells[at] as Cell
    const all = (cell.value ?? []) as Session[]
    const toMs = timeMs + this.#gapMs
    const overlapping = all.filter(
      (each) => each[field.start] < toMs && timeMs < each[field.end] && !this.#isClosed(each, clockMs),
    )
    const [first] = overlapping
    if (first === undefined && toMs + this.#latenessMs <= clockMs) return late(event)
    let before: unknown
    for (const each of overlapping) before = merged(this.#aggregate, before, each[field.total])
    const startMs = Math.min(first?.[field.start] ?? timeMs, timeMs)
    const endMs = Math.max(overlapping.at(-1)?.[field.end] ?? toMs, toMs)
    const total = added(this.#aggregate, before, event)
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
      return this.#emit(key, cell, sessions, session, [state.passedMs, clockMs])
    if (overlapping.some((each) => each[field.phase] !== undefined)) session[field.phase] = 'changed'
    state.set(cell, sessions)
    state.mark(endMs - 1, key)
  }

  ownCell({ key }: DueEntry): Cell {
    return this.#parts.state.want(plain, key)
  }

  fire({ timeMs, key }: DueEntry, own: Cell): void {
    const { state, time } = this.#parts
    const sessions = (own.value ?? []) as Session[]
    const due = sessions.find((each) => each[field.phase] !== 'fired' && each[field.start] <= timeMs)
    if (due === undefined) return
    if (due[field.end] - 1 > timeMs) return state.mark(due[field.end] - 1, key)
    const passedMs = timeMs < time.watermarkMs ? timeMs + 1 : state.passedMs
    this.#emit(key, own, sessions, due, [passedMs, due[field.phase] === 'changed' ? timeMs : undefined])
  }

  #isClosed(session: Session, clockMs: number): boolean {
    return session[field.phase] === 'fired' && session[field.end] + this.#latenessMs <= clockMs
  }

  /** Emits a session's result, and forgets the sessions that no event from `passedMs` on can change. */
  #emit(
    key: string,
    cell: Cell,
    all: Session[],
    due: Session,
    [passedMs, updatedMs]: readonly [number, number | undefined],
  ): void {
    const { state, emit } = this.#parts
    due[field.phase] = 'fired'
    const kept = all.filter((session) => !this.#isClosed(session, passedMs))
    const isWaiting = kept.some((session) => session[field.phase] !== 'fired')
    const lastMs = kept.reduce((max, [, endMs]) => Math.max(max, endMs), 0)
    if (kept.length === 0) state.set(cell, undefined)
    else state.set(cell, kept, isWaiting ? 0 : lastMs + this.#latenessMs)
    emitWindow(
      emit,
      this.#aggregate,
      { key, startMs: due[field.start], endMs: due[field.end], value: due[field.total] },
      updatedMs,
    )
  }
}
