import { assert } from '../../core/base/assert.ts'

interface PendingWrite {
  readonly sequence: number
  /** The last index of the current log that this write makes durable. A truncation during the write lowers it. */
  lastIndex: number
}

/**
 * Tracks a Raft node's disk writes in flight, and how much of its current log is durable.
 *
 * The disk may lag, so a finished write can hold entries that have since been overwritten, even several times. A
 * write therefore counts only up to the first index that was overwritten after it began.
 */
export class Durability {
  #sequence = 0
  #durableSequence = 0
  #persistedIndex: number
  readonly #pending: PendingWrite[] = []
  #hardStateSequence = 0

  constructor(persistedIndex: number) {
    this.#persistedIndex = persistedIndex
  }

  get persistedIndex(): number {
    return this.#persistedIndex
  }

  /** The sequence number of the newest write, durable or not, or 0. */
  get sequence(): number {
    return this.#sequence
  }

  get durableSequence(): number {
    return this.#durableSequence
  }

  /** The write that a message must wait for until the term and vote are durable, or 0 if they already are. */
  get hardStateBarrier(): number {
    return this.#hardStateSequence > this.#durableSequence ? this.#hardStateSequence : 0
  }

  /** The write that an acknowledgement of the log up to `index` must wait for, or 0 if that is already durable. */
  entriesBarrier(index: number): number {
    if (index <= this.#persistedIndex) return 0
    // It is nearly always the newest write, so search backwards.
    let at = this.#pending.length
    while (at > 0 && (this.#pending[at - 1] as PendingWrite).lastIndex >= index) at--
    const write = this.#pending[at]
    assert(write !== undefined, 'what is not durable is being written', {
      index,
      persisted: this.#persistedIndex,
    })
    return write.sequence
  }

  /** Records the start of a write of the log up to `lastIndex`. Returns its sequence number. */
  begin(lastIndex: number, hasHardState: boolean): number {
    this.#sequence++
    if (hasHardState) this.#hardStateSequence = this.#sequence
    this.#pending.push({ sequence: this.#sequence, lastIndex })
    return this.#sequence
  }

  /** Records that the entries from `index` on were removed, so that no earlier write counts for them. */
  truncated(index: number): void {
    this.#persistedIndex = Math.min(this.#persistedIndex, index - 1)
    for (const write of this.#pending) write.lastIndex = Math.min(write.lastIndex, index - 1)
  }

  /** Records that a durable snapshot at `index` has replaced the log. */
  replaced(index: number): void {
    for (const write of this.#pending) write.lastIndex = 0
    this.#persistedIndex = index
  }

  /** Records that all writes up to and including `sequence` are durable. */
  complete(sequence: number): void {
    assert(sequence <= this.#sequence, 'completes a write that was begun', {
      sequence,
      begun: this.#sequence,
    })
    if (sequence <= this.#durableSequence) return
    this.#durableSequence = sequence
    let done = 0
    for (; done < this.#pending.length; done++) {
      const write = this.#pending[done] as PendingWrite
      if (write.sequence > sequence) break
      this.#persistedIndex = Math.max(this.#persistedIndex, write.lastIndex)
    }
    this.#pending.splice(0, done)
  }
}
