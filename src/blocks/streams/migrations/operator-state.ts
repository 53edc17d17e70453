// How the operators read state that release 0.1 has stored. They only write today's form, so these entries age out.
import type { Operator, OperatorParts } from '../operators/operator.ts'
import type { Cell, KeyedState } from '../state/keyed-state.ts'
import { plain } from '../state/state-keys.ts'
import { type KeyedEvent, madeAt } from '../stream-event.ts'

/** An interval join kept each slice under an earlier time, with only the time and data of each event. */
export class FirstFormatSlices {
  readonly #state: KeyedState
  readonly #withinMs: number
  readonly #lastSlice: number

  constructor({ state, shape: { withinMs = 0 }, time }: OperatorParts, widthMs: number) {
    this.#state = state
    this.#withinMs = withinMs
    this.#lastSlice = withinMs === 0 ? -1 : Math.floor(time.firstFormatUntilMs / widthMs)
  }

  /** Whether this slice may have a second entry. */
  has(slice: number): boolean {
    return slice <= this.#lastSlice
  }

  /** That entry, for the slice whose own entry is at `endMs`. */
  probe(endMs: number, key: string): Cell | undefined {
    return this.#state.probe(endMs - this.#withinMs, key)
  }
}

/** When each event that `distinct` let pass stops hiding others. It kept one such time, as the expiry of `true`. */
export function distinctEndsMs({ value, expiresMs }: Cell): number[] {
  return value === true ? [expiresMs] : ((value ?? []) as number[])
}

/** The events of a lookup waited in timed entries. */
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
