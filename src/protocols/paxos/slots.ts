import { assert } from '../../core/base/assert.ts'
import { entryBytes, RaftLog } from '../raft/log.ts'
import type { Entry, LogPosition } from '../raft/types.ts'
import { entryOf, noVote, type Value, type Vote } from './values.ts'

/**
 * One Multi-Paxos member's log. Each slot is an instance of consensus.
 *
 *     snapshot │ chosen: entries │ open: votes, of any ballots, with gaps
 *              firstIndex   chosenIndex                          lastIndex
 */
export class Slots {
  readonly #chosen: RaftLog
  readonly #open: Vote[]
  /** Caches the last result of {@link heldThrough}, so that it need not rescan. */
  #held = { ballot: 0, index: 0 }

  /** `votes` are for the slots right after `base`. */
  constructor(base: LogPosition, votes: Vote[]) {
    this.#chosen = new RaftLog(base.index, base.term)
    this.#open = votes
  }

  get firstIndex(): number {
    return this.#chosen.firstIndex
  }

  /** All slots up to here are known to be chosen. */
  get chosenIndex(): number {
    return this.#chosen.lastIndex
  }

  get chosenTerm(): number {
    return this.#chosen.lastTerm
  }

  get lastIndex(): number {
    return this.chosenIndex + this.#open.length
  }

  /**
   * How far this member holds one leader's slots without a gap, and the term that the last would have. Votes that
   * another member lost before this position do not matter: this member has them too, or a later leader has voided
   * them.
   */
  get position(): LogPosition {
    const ballot = this.#open[0]?.ballot ?? 0
    const index = ballot === 0 ? this.chosenIndex : this.heldThrough(ballot)
    return { index, term: this.term(index) as number }
  }

  /** The term of an entry. For an open slot, the term that it would have if this member's votes were chosen. */
  term(index: number): number | undefined {
    if (index <= this.chosenIndex) return this.#chosen.term(index)
    if ((this.#voteAt(index)?.ballot ?? 0) === 0) return undefined
    const votes = this.#open.slice(0, index - this.chosenIndex)
    return votes.reduce((term, { value }) => Math.max(term, value.term), this.chosenTerm)
  }

  /** The last index up to which each slot is chosen, or accepted in `ballot`. */
  heldThrough(ballot: number): number {
    let index = Math.max(this.chosenIndex, this.#held.ballot === ballot ? this.#held.index : 0)
    while (this.#voteAt(index + 1)?.ballot === ballot) index++
    this.#held = { ballot, index }
    return index
  }

  /** Values from `first` on, as many as fit into `maxBytes` but at least one. Gaps appear as no-ops. */
  values(first: number, through: number, maxBytes: number): readonly Value[] {
    const { chosenIndex } = this
    if (first <= chosenIndex) return this.#chosen.entries(first, Math.min(through, chosenIndex), maxBytes)
    const values: Value[] = []
    for (let index = first, bytes = 0; index <= through; index++) {
      const { value } = this.#voteAt(index) as Vote
      bytes += entryBytes(value)
      if (bytes > maxBytes && index > first) break
      values.push(value)
    }
    return values
  }

  /** One page of the promise for `ballot`. A chosen value is reported with `ballot` itself, so it beats every vote. */
  votes(first: number, ballot: number, maxBytes: number): Vote[] {
    const values = this.values(first, this.lastIndex, maxBytes)
    return values.map((value) => this.#voteAt(value.index) ?? { ballot, value })
  }

  /** Votes for `values` in consecutive slots. Returns every vote from the first change, since a write truncates. */
  accept(ballot: number, values: readonly Value[]): readonly Vote[] {
    const { chosenIndex } = this
    const fresh = values.filter(({ index }) => index > chosenIndex && this.#voteAt(index)?.ballot !== ballot)
    const first = fresh[0]?.index
    if (first === undefined) return []
    const firstChanged = Math.min(first, this.lastIndex + 1)
    while (this.lastIndex < first - 1) this.#open.push(noVote(this.lastIndex + 1))
    for (const value of fresh) this.#open[value.index - chosenIndex - 1] = { ballot, value }
    // A ballot below a chosen entry's term can choose nothing after it. Drop its votes, or each write repeats them.
    while ((this.#open.at(-1) as Vote).ballot < this.chosenTerm) this.#open.pop()
    if (this.#held.ballot !== ballot) this.#held = { ballot, index: 0 }
    return this.#open.slice(firstChanged - chosenIndex - 1)
  }

  /** Marks the votes up to `index` as chosen, and returns their entries. */
  choose(index: number): readonly Entry[] {
    let term = this.chosenTerm
    const entries = this.#open.splice(0, index - this.chosenIndex).map(({ ballot, value }) => {
      assert(ballot > 0, 'a chosen slot has a value', { index: value.index })
      const entry = entryOf(value, term)
      term = entry.term
      return entry
    })
    this.#chosen.append(entries)
    return entries
  }

  /** The entries after `index` if this member's votes were chosen, up to the first gap. */
  entriesAfter(index: number): readonly Entry[] {
    if (index < this.firstIndex - 1) return []
    const entries = [...this.#chosen.entriesAfter(index)]
    for (const { ballot, value } of this.#open) {
      if (ballot === 0) break
      entries.push(entryOf(value, entries.at(-1)?.term ?? this.chosenTerm))
    }
    return entries
  }

  /** Skips to a snapshot. It says nothing about later slots, so their votes stay. */
  skipTo({ index, term }: LogPosition): void {
    this.#open.splice(0, index - this.chosenIndex)
    this.#chosen.reset(index, term)
  }

  compact(index: number): void {
    this.#chosen.compact(index)
  }

  #voteAt(index: number): Vote | undefined {
    return index > this.chosenIndex ? this.#open[index - this.chosenIndex - 1] : undefined
  }
}
