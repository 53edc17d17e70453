import type { OperatorShape } from '../graph.ts'
import type { Cell } from '../state/keyed-state.ts'
import { timedKey } from '../state/state-keys.ts'
import { atOnce, type KeyedEvent, madeAt } from '../stream-event.ts'
import type { Operator, OperatorParts } from './operator.ts'

/** The first format has only time and data. */
type Waiting = [timeMs: number, data: unknown, clockMs?: number, isSettled?: boolean]
type Slice = readonly [left: Waiting[], right: Waiting[]]

/** An outer join has slices and timers, whose keys must differ. */
const [sliceMark, timerMark] = ['s', 't']

/**
 * Events of both sides wait in slices of time, each a timed entry that goes when no partner can come any more. A slice is wider than the reach of an event, which so meets two
 * at most. An event is late once its reach has passed, and until then it finds all its partners.
 */
export function intervalJoin(
  { state, emit, late, guarded, time }: OperatorParts,
  { withinMs = 0, outer }: OperatorShape,
  combine: (left: never, right: never) => unknown,
): Operator {
  const widthMs = 2 * withinMs + 1
  const isOuter = [outer === 'left' || outer === 'full', outer === 'right' || outer === 'full']
  const sliceOf = (timeMs: number): number => Math.floor(Math.max(0, timeMs) / widthMs)
  const lastMsOf = (slice: number): number => (slice + 1) * widthMs - 1
  const sliceKey = (slice: number, key: string): string =>
    timedKey(lastMsOf(slice) + 2 * withinMs, outer === undefined ? key : sliceMark + key)
  /** The first format kept slices under an earlier time. */
  const hasOldSlice = (slice: number): boolean =>
    slice * widthMs <= time.firstFormatUntilMs && withinMs > 0 && outer === undefined
  const resultOf = (side: number, own: unknown, other: unknown): unknown =>
    atOnce('join', side === 0 ? combine(own as never, other as never) : combine(other as never, own as never))
  /** Returns whether a partner came before the event's reach had passed. */
  const meet = (event: KeyedEvent, side: number, cell: Cell): boolean => {
    if (cell.value === undefined) return false
    const { key, timeMs, clockMs, origin } = event
    let isMatched = false
    for (const other of (cell.value as Slice)[1 - side] as Waiting[]) {
      const [otherMs, otherData, otherClockMs = otherMs] = other
      if (Math.abs(otherMs - timeMs) > withinMs) continue
      const data = resultOf(side, event.data, otherData)
      isMatched ||= otherClockMs <= timeMs + withinMs
      if (other[3] === false && clockMs <= otherMs + withinMs) {
        other[3] = true
        state.set(cell, cell.value)
      }
      emit({ key, data, timeMs: Math.max(timeMs, otherMs), clockMs: Math.max(clockMs, otherClockMs), origin })
    }
    return isMatched
  }
  const operator: Operator = {
    needs({ key, timeMs, clockMs }, _, keys) {
      if (timeMs + withinMs < clockMs) return
      for (let slice = sliceOf(timeMs - withinMs); slice <= sliceOf(timeMs + withinMs); slice++) {
        keys.push(sliceKey(slice, key))
        if (hasOldSlice(slice)) keys.push(timedKey(lastMsOf(slice) + withinMs, key))
      }
    },
    take(event, side, cells, first) {
      const { key, data, timeMs, clockMs } = event
      if (timeMs + withinMs < clockMs) return late(event)
      let [at, home, isMatched] = [first, first, false]
      for (let slice = sliceOf(timeMs - withinMs); slice <= sliceOf(timeMs + withinMs); slice++) {
        if (slice === sliceOf(timeMs)) home = at
        if (meet(event, side, cells[at++] as Cell)) isMatched = true
        if (hasOldSlice(slice)) meet(event, side, cells[at++] as Cell)
      }
      const cell = cells[home] as Cell
      const slice = (cell.value ?? [[], []]) as Slice
      const waiting = slice[side] as Waiting[]
      if (isOuter[side] === true) waiting.push([timeMs, data, clockMs, isMatched])
      else waiting.push(clockMs === timeMs ? [timeMs, data] : [timeMs, data, clockMs])
      state.set(cell, slice)
      if (isOuter[side] === true && !isMatched) state.mark(timedKey(timeMs + withinMs, timerMark + key))
    },
  }
  if (outer === undefined) return operator
  return {
    ...operator,
    isPassive: (key) => key.startsWith(sliceMark),
    ownKey: ({ timeMs, key }) => sliceKey(sliceOf(timeMs - withinMs), key.slice(1)),
    fire({ timeMs, key }, own) {
      for (const [side, all] of ((own.value ?? []) as Slice).entries())
        for (const waiting of all) {
          if (waiting[3] !== false || waiting[0] + withinMs !== timeMs) continue
          waiting[3] = true
          state.set(own, own.value)
          const alone = madeAt(key.slice(1), timeMs, waiting[1])
          guarded(alone, () => emit({ ...alone, data: resultOf(side, alone.data, undefined) }))
        }
    },
  }
}
