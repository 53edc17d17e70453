import { errorText } from '../../core/base/error-text.ts'
import { BinaryWriter } from '../../core/contracts/binary.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { checkNodeName } from '../clocks/node-name.ts'
import { counterAmount, type Counts, countsFormat, maxCountBits, mergeCounts, sumOf } from './counts.ts'
import { decode } from '../../core/contracts/binary-format.ts'

/**
 * A grow-only counter CRDT (G-Counter; Shapiro et al., 2011). Replicas count independently, and converge
 * whatever the order or repetition of merges. Exchange full states with `encode`, or changes with
 * `takeDelta`.
 *
 * Two live counters with the same replica name lose increments. After a restart, restore the saved state or
 * use a new name.
 */
export class GrowOnlyCounter {
  /** The unique name of this replica. */
  readonly replica: string
  readonly #counts = new Map<string, bigint>()
  #delta = new Map<string, bigint>()

  /** Creates a counter at zero. Each replica needs a unique name. */
  constructor(replica: string) {
    this.replica = checkNodeName('replica', replica)
  }

  /** Restores a counter from {@link encode}. Throws `corrupt` if the bytes are malformed. */
  static decode(replica: string, state: Uint8Array): GrowOnlyCounter {
    const counter = new GrowOnlyCounter(replica)
    counter.merge(state)
    counter.#delta.clear()
    return counter
  }

  /** The total of all changes that this replica has seen. */
  get value(): bigint {
    return sumOf(this.#counts)
  }

  /** The positive total that each replica has added, by replica name. */
  get counts(): Counts {
    return new Map(this.#counts)
  }

  /** Adds `amount` (default 1). Throws `invalid-argument` unless it is a non-negative integer. */
  increment(amount: bigint | number = 1): void {
    const added = counterAmount(amount)
    if (added === 0n) return
    const count = (this.#counts.get(this.replica) ?? 0n) + added
    if (count >> BigInt(maxCountBits) !== 0n)
      throw invalidArgument(
        'amount',
        amount,
        `small enough to keep this replica's count below 2^${maxCountBits}`,
      )
    this.#counts.set(this.replica, count)
    this.#delta.set(this.replica, count)
  }

  /**
   * Merges another replica, or its encoded state or delta. Order and repetition do not matter. Throws
   * `corrupt` for malformed bytes.
   */
  merge(other: GrowOnlyCounter | Uint8Array): void {
    const counts = other instanceof GrowOnlyCounter ? other.#counts : decodeCounts(other)
    for (const [replica, count] of mergeCounts(this.#counts, counts)) this.#delta.set(replica, count)
  }

  /** Serializes the full state. Equal states give equal bytes. */
  encode(): Uint8Array {
    return encodeCounts(this.#counts)
  }

  /**
   * Returns the changes since the last call for others to merge, or `undefined` if there are none. If a delta
   * may have been lost, send the full state.
   */
  takeDelta(): Uint8Array | undefined {
    if (this.#delta.size === 0) return undefined
    const delta = encodeCounts(this.#delta)
    this.#delta = new Map()
    return delta
  }
}

function encodeCounts(counts: Counts): Uint8Array {
  const writer = new BinaryWriter()
  countsFormat.write(writer, counts)
  return writer.copy()
}

function decodeCounts(bytes: Uint8Array): Counts {
  try {
    return decode(countsFormat, bytes, 'it')
  } catch (cause) {
    const message = `the encoded grow-only counter is malformed: ${errorText(cause)}`
    throw new AlthingError('corrupt', message, { outcome: 'none', cause })
  }
}
