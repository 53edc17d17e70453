import type { NodeId } from '../raft/types.ts'
import type { Member } from './member.ts'
import type { MessageOf, Request } from './messages.ts'
import { isStopSign } from './stop-sign.ts'
import { entryOf, noVote, type Value, type Vote } from './values.ts'

/** The values from earlier ballots that a new leader must propose before any of its own. */
export interface Recovered {
  readonly values: readonly Value[]
  /** The last value is a stop sign (a change of voters). The later slots belong to voters that have not promised. */
  readonly isStopped: boolean
}

export function requestOf({ slots }: Member, first = slots.chosenIndex + 1): Request {
  const { index, term } = slots.position
  return { first, heldIndex: index, heldTerm: term }
}

/** Phase 1 of one Paxos ballot, for all open slots at once (section 3). Memory is bounded by the longest log. */
export class PhaseOne {
  readonly ballot: number
  readonly #member: Member
  readonly #first: number
  /** For each slot from `#first` on, the reported vote with the highest ballot. */
  readonly #highest: Vote[]
  /** The acceptors that have not finished, with the next slot that each must report. */
  readonly #awaited = new Map<NodeId, number>()
  readonly #promised = new Map<NodeId, boolean>()

  /** `member` has just promised its own ballot. */
  constructor(member: Member) {
    this.ballot = member.term
    this.#member = member
    this.#first = member.commitIndex + 1
    this.#highest = member.slots.votes(this.#first, this.ballot, Number.POSITIVE_INFINITY)
    for (const voter of member.configuration.voters) {
      if (voter !== member.id) this.#awaited.set(voter, this.#first)
    }
    this.#promised.set(member.id, true)
    member.flush()
  }

  /** This member's own promise must be durable, or it could reuse the ballot after a crash (section 2.5). */
  get isComplete(): boolean {
    const { durability, quorum } = this.#member
    return durability.hardStateBarrier === 0 && quorum.voteOutcome(this.#promised) === 'won'
  }

  prepare(): void {
    for (const [acceptor, first] of this.#awaited) this.#ask(acceptor, first)
  }

  /** Records one page of a promise, and returns whether it was new. An acceptor counts after its last page. */
  promised(from: NodeId, { first, last, votes }: MessageOf<'promise'>): boolean {
    if (this.#awaited.get(from) !== first) return false
    for (const vote of votes) this.#consider(vote)
    const next = first + votes.length
    if (next <= last) {
      this.#ask(from, next)
    } else {
      this.#awaited.delete(from)
      this.#promised.set(from, true)
    }
    return true
  }

  /** P2c: picks the value of the highest vote in each slot, and a no-op where nobody has voted. */
  recover(): Recovered {
    const values: Value[] = []
    let term = this.#member.slots.chosenTerm
    for (const { value } of this.#highest) {
      values.push(value)
      const entry = entryOf(value, term)
      if (isStopSign(entry)) return { values, isStopped: true }
      term = entry.term
    }
    return { values, isStopped: false }
  }

  #ask(acceptor: NodeId, first: number): void {
    this.#awaited.set(acceptor, first)
    this.#member.tell(acceptor, { kind: 'prepare', ...requestOf(this.#member, first) })
  }

  #consider(vote: Vote): void {
    const { index } = vote.value
    const known = this.#highest[index - this.#first] ?? noVote(index)
    this.#highest[index - this.#first] = vote.ballot > known.ballot ? vote : known
  }
}
