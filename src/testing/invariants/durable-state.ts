import type { MachineEffect } from '../../protocols/machine.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

export type PersistEffect = Extract<MachineEffect, { type: 'persist' }>

/**
 * The term, vote and log terms confirmed to be on a member's disk. Writes in flight at a crash may also have
 * survived.
 */
export class DurableState {
  term = 0
  vote: NodeId = 0
  /** The log begins after this index: everything up to it is in a durable snapshot or was compacted. */
  baseIndex = 0
  readonly #terms: number[] = []
  #pending: PersistEffect[] = []

  get lastIndex(): number {
    return this.baseIndex + this.#terms.length
  }

  /** Returns the term of the entry at `index`, or `undefined` if it is compacted or past the end. */
  termAt(index: number): number | undefined {
    return this.#terms[index - this.baseIndex - 1]
  }

  /** Whether the log on disk has an entry at `index` from the election term `term`, or a snapshot covers it. */
  holds(index: number, term: number): boolean {
    return index <= this.baseIndex || this.termAt(index) === term
  }

  /**
   * Records the disk writes among the actions (`effects`) that a member's protocol has requested. They count
   * as in flight until {@link complete}.
   */
  begin(effects: readonly MachineEffect[]): void {
    for (const effect of effects) if (effect.type === 'persist') this.#pending.push(effect)
  }

  /** Marks all writes up to and including `sequence` as durable. */
  complete(sequence: number): void {
    let done = 0
    for (const effect of this.#pending) {
      if (effect.sequence > sequence) break
      this.#apply(effect)
      done++
    }
    this.#pending.splice(0, done)
  }

  /** Resets the state to what the member read from disk on restart. */
  restart(term: number, vote: NodeId, baseIndex: number, terms: readonly number[]): void {
    this.term = term
    this.vote = vote
    this.#reset(baseIndex)
    for (const each of terms) this.#terms.push(each)
    this.#pending = []
  }

  /** Discards the log, but keeps the term and the vote. */
  forgetLog(): void {
    this.#reset(0)
    this.#pending = this.#pending
      .filter(({ hardState }) => hardState !== undefined)
      .map(({ type, sequence, hardState }) => ({ type, sequence, entries: [], hardState }))
  }

  /** Yields each state that the disk could be in, depending on how many writes in flight have completed. */
  *possibilities(): Iterable<DurableState> {
    const state = new DurableState()
    state.restart(this.term, this.vote, this.baseIndex, this.#terms)
    yield state
    for (const effect of this.#pending) {
      state.#apply(effect)
      yield state
    }
  }

  #apply({ hardState, snapshot, entries }: PersistEffect): void {
    if (hardState !== undefined) {
      this.term = hardState.term
      this.vote = hardState.vote
    }
    if (snapshot !== undefined) this.#reset(snapshot.index)
    const first = entries[0]
    if (first === undefined) return
    this.#terms.length = Math.max(0, first.index - this.baseIndex - 1)
    for (const entry of entries) this.#terms.push(entry.term)
  }

  #reset(baseIndex: number): void {
    this.baseIndex = baseIndex
    this.#terms.length = 0
  }
}
