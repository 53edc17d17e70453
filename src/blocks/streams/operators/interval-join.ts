// Joins two streams' events of the same key that are at most `withinMs` apart (an event's "reach"). Events of both
// sides wait in slices of time. Each slice is a timed entry of the state, dropped when no partner can come any more.
// A slice is wider than a reach, so an event meets two at most. It is late once its reach has passed.
import { FirstFormatSlices } from '../migrations/operator-state.ts'
import type { Cell, DueEntry } from '../state/keyed-state.ts'
import { atOnce, type KeyedEvent, madeAt } from '../stream-event.ts'
import type { Operator, OperatorParts } from './operator.ts'

/** A stored event. Its clock defaults to its time. On an outer side, `isSettled` is true once it has a result. */
type Waiting = [timeMs: number, data: unknown, clockMs?: number, isSettled?: boolean]
type Slice = readonly [left: Waiting[], right: Waiting[]]

type Combine = (left: never, right: never) => unknown

/** An outer join has slices and timers, whose keys must differ. */
const sliceMark = 's'
const timerMark = 't'
/** The index of `isSettled` in a {@link Waiting}, which is changed in place. */
const settledAt = 3

export class IntervalJoin implements Operator {
  protected readonly parts: OperatorParts
  protected readonly withinMs: number
  readonly #combine: Combine
  readonly #widthMs: number
  /** For each side, whether its events also give a result without a partner. */
  readonly #isOuter: readonly boolean[]
  readonly #mark: string
  readonly #older: FirstFormatSlices

  constructor(parts: OperatorParts, combine: Combine) {
    const { withinMs = 0, outer } = parts.shape
    this.parts = parts
    this.withinMs = withinMs
    this.#combine = combine
    this.#widthMs = 2 * withinMs + 1
    this.#isOuter = [outer === 'left' || outer === 'full', outer === 'right' || outer === 'full']
    this.#mark = outer === undefined ? '' : sliceMark
    this.#older = new FirstFormatSlices(parts, this.#widthMs)
  }

  needs({ key, timeMs, clockMs }: KeyedEvent, cells: (Cell | undefined)[]): void {
    const { withinMs } = this
    const { state } = this.parts
    if (timeMs + withinMs < clockMs) return
    const name = this.#mark + key
    for (let slice = this.sliceOf(timeMs - withinMs); slice <= this.sliceOf(timeMs + withinMs); slice++) {
      const endMs = this.endOf(slice)
      cells.push(slice === this.sliceOf(timeMs) ? state.want(endMs, name) : state.probe(endMs, name))
      if (this.#older.has(slice)) cells.push(this.#older.probe(endMs, key))
    }
  }

  take(event: KeyedEvent, side: number, cells: readonly (Cell | undefined)[], first: number): void {
    const { withinMs } = this
    const { state, late } = this.parts
    const { key, data, timeMs, clockMs } = event
    if (timeMs + withinMs < clockMs) return late(event)
    let at = first
    let ownSliceAt = first
    let isMatched = false
    for (let slice = this.sliceOf(timeMs - withinMs); slice <= this.sliceOf(timeMs + withinMs); slice++) {
      if (slice === this.sliceOf(timeMs)) ownSliceAt = at
      if (this.#joinWith(event, side, cells[at++])) isMatched = true
      if (this.#older.has(slice)) this.#joinWith(event, side, cells[at++])
    }
    const cell = cells[ownSliceAt] as Cell
    const isOuter = this.#isOuter[side] === true
    let waiting: Waiting
    if (isOuter) waiting = [timeMs, data, clockMs, isMatched]
    else waiting = clockMs === timeMs ? [timeMs, data] : [timeMs, data, clockMs]
    const slice = cell.value as Slice | undefined
    slice?.[side]?.push(waiting)
    // Create the array with its element: most slices have one event, and a growing array takes room for seventeen.
    state.set(cell, slice ?? (side === 0 ? [[waiting], []] : [[], [waiting]]))
    if (isOuter && !isMatched) state.mark(timeMs + withinMs, timerMark + key)
  }

  protected sliceOf(timeMs: number): number {
    return Math.floor(Math.max(0, timeMs) / this.#widthMs)
  }

  /** The time of a slice's entry in the state. */
  protected endOf(slice: number): number {
    return (slice + 1) * this.#widthMs - 1 + 2 * this.withinMs
  }

  protected resultOf(side: number, own: unknown, other: unknown): unknown {
    const combine = this.#combine
    return atOnce(
      'join',
      side === 0 ? combine(own as never, other as never) : combine(other as never, own as never),
    )
  }

  /** Emits the event's pairs in a slice. Returns whether a partner came before the event's reach had passed. */
  #joinWith(event: KeyedEvent, side: number, cell: Cell | undefined): boolean {
    if (cell?.value === undefined) return false
    const { withinMs } = this
    const { state, emit } = this.parts
    const { key, timeMs, clockMs, origin } = event
    let isMatched = false
    for (const other of (cell.value as Slice)[1 - side] as Waiting[]) {
      const otherMs = other[0]
      if (Math.abs(otherMs - timeMs) > withinMs) continue
      const otherClockMs = other[2] ?? otherMs
      const data = this.resultOf(side, event.data, other[1])
      isMatched ||= otherClockMs <= timeMs + withinMs
      if (other[settledAt] === false && clockMs <= otherMs + withinMs) {
        other[settledAt] = true
        state.set(cell, cell.value)
      }
      emit({ key, data, timeMs: Math.max(timeMs, otherMs), clockMs: Math.max(clockMs, otherClockMs), origin })
    }
    return isMatched
  }
}

/** An event without a partner sets a timer at the end of its reach, which emits it alone. */
export class OuterJoin extends IntervalJoin {
  isPassive(key: string): boolean {
    return key.startsWith(sliceMark)
  }

  ownCell({ timeMs, key }: DueEntry): Cell {
    return this.parts.state.want(this.endOf(this.sliceOf(timeMs - this.withinMs)), sliceMark + key.slice(1))
  }

  fire({ timeMs, key }: DueEntry, own: Cell): void {
    const { state, emit, guarded } = this.parts
    for (const [side, all] of ((own.value ?? []) as Slice).entries())
      for (const waiting of all) {
        const [eventMs, data, , isSettled] = waiting
        if (isSettled !== false || eventMs + this.withinMs !== timeMs) continue
        waiting[settledAt] = true
        state.set(own, own.value)
        const alone = madeAt(key.slice(1), timeMs, data)
        guarded(alone, () => emit({ ...alone, data: this.resultOf(side, alone.data, undefined) }))
      }
  }
}
