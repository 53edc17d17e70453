// Joins two streams' events of the same key that are at most `withinMs` apart (an event's "reach"). Events of both
// sides wait in slices of time. Each slice is a timed entry of the state, dropped when no partner can come any more.
// A slice is wider than a reach, so an event meets two at most. It is late once its reach has passed.
import { firstFormatSlices } from '../migrations/operator-state.ts'
import type { Cell, DueEntry } from '../state/keyed-state.ts'
import { notAsync, type KeyedEvent, timedEvent } from '../stream-event.ts'
import type { Operator, OperatorParts } from './operator.ts'

/** A stored event. `clockMs` is the watermark if it came behind that. `isSettled`: an outer side has its result. */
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
  readonly #keyPrefix: string
  readonly #firstFormat: ReturnType<typeof firstFormatSlices>

  constructor(parts: OperatorParts, combine: Combine) {
    const { withinMs = 0, outer } = parts.shape
    this.parts = parts
    this.withinMs = withinMs
    this.#combine = combine
    this.#widthMs = 2 * withinMs + 1
    this.#isOuter = [outer === 'left' || outer === 'full', outer === 'right' || outer === 'full']
    this.#keyPrefix = outer === undefined ? '' : sliceMark
    this.#firstFormat = firstFormatSlices(parts, this.#widthMs)
  }

  requestCells({ key, timeMs, clockMs }: KeyedEvent, cells: (Cell | undefined)[]): void {
    const { withinMs } = this
    const { state } = this.parts
    if (timeMs + withinMs < clockMs) return
    // The event is written to its own slice. The others are only read.
    const name = this.#keyPrefix + key
    for (let slice = this.sliceOf(timeMs - withinMs); slice <= this.sliceOf(timeMs + withinMs); slice++) {
      const endMs = this.endOf(slice)
      cells.push(slice === this.sliceOf(timeMs) ? state.request(endMs, name) : state.probe(endMs, name))
      if (this.#firstFormat.has(slice)) cells.push(this.#firstFormat.probe(endMs, key))
    }
  }

  /** Pairs the event with the other side's, and stores it in its slice. Its cells begin at `first`. */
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
      if (this.#firstFormat.has(slice)) this.#joinWith(event, side, cells[at++])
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
    if (isOuter && !isMatched) state.setTimer(timeMs + withinMs, timerMark + key)
  }

  protected sliceOf(timeMs: number): number {
    return Math.floor(Math.max(0, timeMs) / this.#widthMs)
  }

  /** The time of a slice's entry in the state. */
  protected endOf(slice: number): number {
    return (slice + 1) * this.#widthMs - 1 + 2 * this.withinMs
  }

  protected resultOf(side: number, own: unknown, other: unknown): unknown {
    const left = side === 0 ? own : other
    const right = side === 0 ? other : own
    const combine = this.#combine
    return notAsync('join', combine(left as never, right as never))
  }

  /** Emits the event's pairs in a slice. Returns whether a partner came before the event's reach had passed. */
  #joinWith(event: KeyedEvent, side: number, cell: Cell | undefined): boolean {
    if (cell?.value === undefined) return false
    const { withinMs } = this
    const { state, emit } = this.parts
    const { key, timeMs, clockMs, origin } = event
    let isMatched = false
    for (const other of (cell.value as Slice)[1 - side] as Waiting[]) {
      const { 0: otherMs, 1: otherData, 2: otherClockMs = otherMs } = other
      if (Math.abs(otherMs - timeMs) > withinMs) continue
      const data = this.resultOf(side, event.data, otherData)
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

  cellForFire({ timeMs, key }: DueEntry): Cell {
    const slice = this.sliceOf(timeMs - this.withinMs)
    return this.parts.state.request(this.endOf(slice), sliceMark + key.slice(timerMark.length))
  }

  fire({ timeMs, key }: DueEntry, own: Cell): void {
    const { state, emit, guarded } = this.parts
    for (const [side, all] of ((own.value ?? []) as Slice).entries())
      for (const waiting of all) {
        const [eventMs, data, , isSettled] = waiting
        if (isSettled !== false || eventMs + this.withinMs !== timeMs) continue
        waiting[settledAt] = true
        state.set(own, own.value)
        const alone = timedEvent(key.slice(1), timeMs, data)
        guarded(alone, () => emit({ ...alone, data: this.resultOf(side, alone.data, undefined) }))
      }
  }
}
