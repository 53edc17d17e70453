// How stream operators read state that release 0.1 stored. They write only today's format, so such entries age out.
import type { Operator, OperatorParts } from '../operators/operator.ts'
import type { Cell, KeyedState } from '../state/keyed-state.ts'
import { plain } from '../state/state-keys.ts'
import { type KeyedEvent, madeAt } from '../stream-event.ts'

/** In 0.1, an interval join kept each slice under an earlier time, with only the time and data of each event. */
export class FirstFormatSlices {
  readonly #state: KeyedState
  readonly #withinMs: number
  readonly #lastSlice: number

  constructor({ state, shape: { withinMs = 0 }, time }: OperatorParts, widthMs: number) {
    this.#state = state
    this.#withinMs = withinMs
    this.#lastSlice = withinMs === 0 ? -1 : Math.floor(time.firstFormatUntilMs / widthMs)
  }

  /** Whether this slice may also have an entry in the old format. */
  has(slice: number): boolean {
    return slice <= this.#lastSlice
  }

  /** The old entry of the slice whose current entry is at `endMs`. */
  probe(endMs: number, key: string): Cell | undefined {
    return this.#state.probe(endMs - this.#withinMs, key)
  }
}

/** When each event that `distinct` passed stops hiding others. Release 0.1 kept one time, as the expiry of `true`. */
export function distinctEndsMs({ value, expiresMs }: Cell): number[] {
  return value === true ? [expiresMs] : ((value ?? []) as number[])
}

/** In 0.1, the events of a lookup waited in timed entries. This fires them. */
export function timedLookups(
  state: KeyedState,
  enrich: (event: KeyedEvent, row: Cell) => void,
): Pick<Operator, 'ownCell' | 'fire'> {
  return {
    ownCell: ({ key }) => state.want(plain, key),
    fire({ timeMs, key, value }, own) {
      for (const data of value as unknown[]) enrich(madeAt(key, timeMs, data), own)
    },
  }
}
