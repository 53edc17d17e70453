import { errorText } from '../../core/base/error-text.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { counterAmount } from './counts.ts'
import { GrowOnlyCounter } from './grow-only-counter.ts'

/**
 * A counter CRDT that can increase and decrease without coordination (PN-Counter; Shapiro et al., 2011). It
 * can go below zero. Otherwise it works like {@link GrowOnlyCounter}.
 */
export class PositiveNegativeCounter {
  /** The unique name of this replica. */
  readonly replica: string
  readonly #added: GrowOnlyCounter
  readonly #subtracted: GrowOnlyCounter

  /** Creates a counter at zero. Each replica needs a unique name. */
  constructor(replica: string) {
    this.#added = new GrowOnlyCounter(replica)
    this.#subtracted = new GrowOnlyCounter(replica)
    this.replica = replica
  }

  /** Restores a counter from {@link encode}. Throws `corrupt` if the bytes are malformed. */
  static decode(replica: string, state: Uint8Array): PositiveNegativeCounter {
    const counter = new PositiveNegativeCounter(replica)
    counter.merge(state)
    counter.takeDelta()
    return counter
  }

  /** The total of all changes that this replica has seen. */
  get value(): bigint {
    return this.#added.value - this.#subtracted.value
  }

  /** Adds `amount` (default 1). Throws `invalid-argument` unless it is a non-negative integer. */
  increment(amount: bigint | number = 1): void {
    this.#added.increment(amount)
  }

  /** Subtracts `amount` (default 1). Throws `invalid-argument` unless it is a non-negative integer. */
  decrement(amount: bigint | number = 1): void {
    this.#subtracted.increment(amount)
  }

  /** Adds a positive or negative integer. */
  add(amount: bigint | number): void {
    if (amount < 0) this.decrement(counterAmount(-amount))
    else this.increment(amount)
  }

  /**
   * Merges another replica, or its encoded state or delta. Order and repetition do not matter. Throws
   * `corrupt` for malformed bytes.
   */
  merge(other: PositiveNegativeCounter | Uint8Array): void {
    if (other instanceof PositiveNegativeCounter) {
      this.#added.merge(other.#added)
      this.#subtracted.merge(other.#subtracted)
      return
    }
    // Decode both halves before merging either, so that malformed bytes change nothing.
    const [added, subtracted] = splitState(this.replica, other)
    this.#added.merge(added)
    this.#subtracted.merge(subtracted)
  }

  /** Serializes the full state. Equal states give equal bytes. */
  encode(): Uint8Array {
    return joinStates(this.#added.encode(), this.#subtracted.encode())
  }

  /**
   * Returns the changes since the last call for others to merge, or `undefined` if there are none. If a delta
   * may have been lost, send the full state.
   */
  takeDelta(): Uint8Array | undefined {
    const added = this.#added.takeDelta()
    const subtracted = this.#subtracted.takeDelta()
    if (added === undefined && subtracted === undefined) return undefined
    return joinStates(added ?? emptyState, subtracted ?? emptyState)
  }
}

const emptyState = new GrowOnlyCounter('empty').encode()

function joinStates(added: Uint8Array, subtracted: Uint8Array): Uint8Array {
  const writer = new BinaryWriter()
  writer.bytes(added)
  writer.raw(subtracted)
  return writer.copy()
}

function splitState(replica: string, bytes: Uint8Array): readonly [GrowOnlyCounter, GrowOnlyCounter] {
  try {
    const reader = new BinaryReader(bytes, 'it')
    const added = GrowOnlyCounter.decode(replica, reader.bytes())
    return [added, GrowOnlyCounter.decode(replica, reader.rest())]
  } catch (cause) {
    const message = `the encoded positive-negative counter is malformed: ${errorText(cause)}`
    throw new AlthingError('corrupt', message, { outcome: 'none', cause })
  }
}
