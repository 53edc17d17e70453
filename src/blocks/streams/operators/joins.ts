import type { Cell } from '../state/keyed-state.ts'
import { plainKey, timedKey } from '../state/state-keys.ts'
import { atOnce, type KeyedEvent } from '../stream-event.ts'
import type { Operator, OperatorParts } from './operator.ts'

/** Something with its time. */
export type Dated = readonly [timeMs: number, data: unknown]

/**
 * Events of both sides wait in slices of time, each a timed entry that goes when no partner can come any more. A slice is wider than the reach of an event, which so meets two
 * at most.
 */
export function intervalJoin<Left, Right>(
  { state, emit }: OperatorParts,
  withinMs: number,
  combine: (left: Left, right: Right) => unknown,
): Operator {
  const widthMs = 2 * withinMs + 1
  const sliceOf = (timeMs: number): number => Math.floor(Math.max(0, timeMs) / widthMs)
  const meet = ({ key, data, timeMs }: KeyedEvent, input: number, { value }: Cell): void => {
    for (const [otherMs, other] of (value as Dated[][] | undefined)?.[1 - input] ?? []) {
      if (Math.abs(otherMs - timeMs) > withinMs) continue
      const laterMs = Math.max(timeMs, otherMs)
      const result =
        input === 0 ? combine(data as Left, other as Right) : combine(other as Left, data as Right)
      emit({ key, timeMs: laterMs, clockMs: laterMs, data: atOnce('join', result) })
    }
  }
  return {
    takesLate: [],
    async process(events, input) {
      const keys: string[] = []
      for (const { key, timeMs } of events)
        for (let slice = sliceOf(timeMs - withinMs); slice <= sliceOf(timeMs + withinMs); slice++)
          keys.push(timedKey((slice + 1) * widthMs - 1 + withinMs, key))
      const cells = await state.cells(keys)
      let at = 0
      for (const event of events) {
        const { timeMs } = event
        for (let slice = sliceOf(timeMs - withinMs); slice <= sliceOf(timeMs + withinMs); slice++) {
          const cell = cells[at++] as Cell
          meet(event, input, cell)
          if (slice !== sliceOf(timeMs)) continue
          const sides = (cell.value ?? [[], []]) as Dated[][]
          sides[input]?.push([timeMs, event.data])
          state.set(cell, sides)
        }
      }
    },
  }
}

/**
 * An event waits until the watermark has passed it: then the table has every row up to its time. A key keeps the versions of its row that a waiting or future event can still
 * meet. A late change of the table counts from the watermark that it missed.
 */
export function tableJoin<Data, Row>(
  { state, emit }: OperatorParts,
  combine: (data: Data, row: Row | undefined) => unknown,
): Operator {
  const wait = (cell: Cell, { data }: KeyedEvent): void => {
    const waiting = (cell.value ?? []) as unknown[]
    waiting.push(data)
    state.set(cell, waiting)
  }
  const change = (cell: Cell, { data, clockMs }: KeyedEvent): void => {
    const versions = (cell.value ?? []) as Dated[]
    versions.splice(versionAt(versions, clockMs) + 1, 0, [clockMs, data])
    versions.splice(0, Math.max(0, versionAt(versions, state.passedMs)))
    const [lastMs, last] = versions.at(-1) as Dated
    state.set(cell, versions, last === undefined ? Math.max(1, lastMs) : 0)
  }
  return {
    takesLate: [1],
    async process(events, input) {
      const keys = events.map(({ key, timeMs }) => (input === 0 ? timedKey(timeMs, key) : plainKey(key)))
      const cells = await state.cells(keys)
      for (const [i, event] of events.entries()) (input === 0 ? wait : change)(cells[i] as Cell, event)
    },
    fire({ timeMs, key, value }, own) {
      const versions = (own.value ?? []) as Dated[]
      const row = versions[versionAt(versions, timeMs)]?.[1] as Row | undefined
      for (const data of value as Data[])
        emit({ key, timeMs, clockMs: timeMs, data: atOnce('lookup', combine(data, row)) })
    },
  }
}

/** -1: none yet. */
function versionAt(versions: readonly Dated[], timeMs: number): number {
  return versions.findLastIndex(([fromMs]) => fromMs <= timeMs)
}
