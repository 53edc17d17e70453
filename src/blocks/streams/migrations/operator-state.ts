// How stream operators read state that release 0.1 stored. They write only today's format, so such entries age out.
import type { Operator, OperatorParts } from '../operators/operator.ts'
import type { Cell } from '../state/keyed-state.ts'
import { type KeyedEvent, timedEvent } from '../stream-event.ts'

/** In 0.1, an interval join kept each slice under an earlier time, with only the time and data of each event. */
export function firstFormatSlices({ state, shape: { withinMs = 0 }, time }: OperatorParts, widthMs: number) {
  const lastSlice = withinMs === 0 ? -1 : Math.floor(time.firstFormatUntilMs / widthMs)
  return {
    /** Whether this slice may also have an entry in the old format. */
    has: (slice: number) => slice <= lastSlice,
    /** The old entry of the slice whose current entry is at `endMs`. */
    probe: (endMs: number, key: string) => state.probe(endMs - withinMs, key),
  }
}

/** When each event that `distinct` passed stops hiding others. Release 0.1 kept one time, as the expiry of `true`. */
export function distinctEndsMs({ value, expiresMs }: Cell): number[] {
  return value === true ? [expiresMs] : ((value ?? []) as number[])
}

/** In 0.1, the events of a lookup waited in timed entries. This fires them. */
export function timedLookups(enrich: (event: KeyedEvent, row: Cell) => void): Operator['fire'] {
  return ({ timeMs, key, value }, row) => {
    for (const data of value as unknown[]) enrich(timedEvent(key, timeMs, data), row)
  }
}
