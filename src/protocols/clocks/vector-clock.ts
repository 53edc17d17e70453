import * as form from '../../core/contracts/binary-format.ts'
import { errorText } from '../../core/base/error-text.ts'
import { BinaryWriter } from '../../core/contracts/binary.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Departures } from './departures.ts'
import { checkNodeName } from './node-name.ts'

/** The causal order of two vector clocks. They are `concurrent` if each has events that the other lacks. */
export type Causality = 'before' | 'after' | 'equal' | 'concurrent'

type Counts = ReadonlyMap<string, number>

const none: Counts = new Map()

/**
 * An immutable vector clock (Fidge, 1988; Mattern, 1989), which counts the known events of each node. One
 * event can have caused another only if its clock is `before` the other's. It keeps an entry per node until
 * you {@link prune} it.
 */
export class VectorClock {
  /** The clock before any event. */
  static readonly zero = new VectorClock(none, none, 0)

  /** The counts of nodes that have not departed. All are positive; an absent node counts as 0. */
  readonly #counts: Counts
  /** The counts of departed nodes whose last event this clock has not seen. An absent node is fully seen. */
  readonly #behind: Counts
  readonly #epoch: number

  private constructor(counts: Counts, behind: Counts, epoch: number) {
    this.#counts = counts
    this.#behind = behind
    this.#epoch = epoch
  }

  /** Creates a clock from a non-negative integer count per node. */
  static of(counts: Readonly<Record<string, number>>): VectorClock {
    const kept = new Map<string, number>()
    for (const [node, count] of Object.entries(counts)) {
      checkNodeName('node', node)
      wholeNumber(`counts.${node}`, count, 0)
      if (count > 0) kept.set(node, count)
    }
    return new VectorClock(kept, none, 0)
  }

  /** The number of departures pruned from this clock. Only clocks of the same epoch can be merged or compared. */
  get epoch(): number {
    return this.#epoch
  }

  /** The number of entries in the clock. */
  get size(): number {
    return this.#counts.size + this.#behind.size
  }

  /** Returns the event count of a node that has not departed. */
  get(node: string): number {
    return this.#counts.get(node) ?? 0
  }

  /** Returns the count of each node that has not departed, sorted by name. */
  entries(): ReadonlyMap<string, number> {
    return new Map([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  /** Returns a clock with one more event of `node`. Only that node should call it, once per event or send. */
  tick(node: string): VectorClock {
    checkNodeName('node', node)
    if (this.#behind.has(node))
      throw invalidArgument('node', node, 'a node that has not departed (permanently left the system)')
    return new VectorClock(new Map(this.#counts).set(node, this.get(node) + 1), this.#behind, this.#epoch)
  }

  /** Returns the entry-wise maximum of two clocks. On receiving a message, use `own.merge(theirs).tick(self)`. */
  merge(other: VectorClock): VectorClock {
    this.#checkEpoch(other)
    const counts = new Map(this.#counts)
    for (const [node, count] of other.#counts) counts.set(node, Math.max(count, this.get(node)))
    // Keep an entry only if both clocks have one. A clock without it has seen all events of the departed node.
    const behind = new Map<string, number>()
    for (const [node, count] of this.#behind) {
      const others = other.#behind.get(node)
      if (others !== undefined) behind.set(node, Math.max(count, others))
    }
    return new VectorClock(counts, behind, this.#epoch)
  }

  /** Returns how this clock is causally ordered relative to `other`. Throws `conflict` if their epochs differ. */
  compare(other: VectorClock): Causality {
    this.#checkEpoch(other)
    const isLess = exceeds(other.#counts, this.#counts, 0) || exceeds(other.#behind, this.#behind, Infinity)
    const isMore = exceeds(this.#counts, other.#counts, 0) || exceeds(this.#behind, other.#behind, Infinity)
    if (isLess && isMore) return 'concurrent'
    if (isLess) return 'before'
    return isMore ? 'after' : 'equal'
  }

  /**
   * Returns a clock without the entries of departed nodes. Clocks pruned with the same {@link Departures}
   * compare as they did before. An entry remains until the clock has seen all of that node's events.
   * @throws `invalid-argument` if an entry exceeds its final count. The list is then wrong, and clocks pruned
   * with it cannot be trusted.
   */
  prune(departures: Departures): VectorClock {
    if (departures.epoch < this.#epoch)
      throw invalidArgument('departures', departures.epoch, `a list of ${this.#epoch} departures or more`)
    const newDepartures = departures.since(this.#epoch)
    if (newDepartures.length === 0) return this
    const counts = new Map(this.#counts)
    const behind = new Map(this.#behind)
    for (const { node, finalCount } of newDepartures) {
      const count = this.get(node)
      if (count > finalCount)
        throw invalidArgument(
          `the final count of "${node}"`,
          finalCount,
          `at least ${count}, which a clock has already seen`,
        )
      counts.delete(node)
      if (count < finalCount) behind.set(node, count)
    }
    return new VectorClock(counts, behind, departures.epoch)
  }

  /** Serializes the clock compactly. Equal clocks give equal bytes. */
  encode(): Uint8Array {
    const writer = new BinaryWriter()
    clockFormat.write(writer, { epoch: this.#epoch, counts: this.#counts, behind: this.#behind })
    return writer.copy()
  }

  /** Restores a clock from {@link encode}. Throws `corrupt` if the bytes are malformed. */
  static decode(bytes: Uint8Array): VectorClock {
    try {
      const { epoch, counts, behind } = form.decode(clockFormat, bytes, 'it')
      for (const node of [...counts.keys(), ...behind.keys()]) checkNodeName('node', node)
      return new VectorClock(counts, behind, epoch)
    } catch (cause) {
      throw new AlthingError('corrupt', `the encoded vector clock is malformed: ${errorText(cause)}`, {
        cause,
      })
    }
  }

  #checkEpoch(other: VectorClock): void {
    if (this.#epoch === other.#epoch) return
    throw refusal(
      'conflict',
      `the two vector clocks were pruned with different lists of departed nodes (${this.#epoch} and ${other.#epoch} entries): prune both with the same list first`,
      { epochs: [this.#epoch, other.#epoch] },
    )
  }
}

/** Whether some entry of `a` is greater than that of `b`, where an absent one counts as `absent`. */
function exceeds(a: Counts, b: Counts, absent: number): boolean {
  if (absent > 0) return [...b].some(([node, count]) => (a.get(node) ?? absent) > count)
  return [...a].some(([node, count]) => count > (b.get(node) ?? absent))
}

const clockFormat = form.record({
  epoch: form.uint,
  counts: form.map(
    form.checked(form.uint, (count) => count > 0, 'has an empty entry'),
    true,
  ),
  behind: form.map(form.uint, true),
})
