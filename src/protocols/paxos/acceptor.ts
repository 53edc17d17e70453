import type { Message, NodeId, SnapshotMeta } from '../raft/types.ts'
import type { Member } from './member.ts'
import type { MessageOf, Request } from './messages.ts'
import type { ElectionTimer } from './election-timer.ts'

type Chunk = Extract<Message, { type: 'installSnapshot' }>

/** An accept that would leave a wider gap is refused, because each slot of a gap needs an entry on disk. */
export const maxGapSlots = 1_024

/** A member that is this far ahead of a candidate runs for leader itself, rather than send it all in phase 1. */
export const maxLagSlots = 1_024

/** The acceptor and learner of Multi-Paxos. It answers any proposer, since only proposers count quorums. */
export class Acceptor {
  readonly #member: Member
  readonly #electionTimer: ElectionTimer
  #heard = { ballot: 0, round: 0 }

  constructor(member: Member, electionTimer: ElectionTimer) {
    this.#member = member
    this.#electionTimer = electionTimer
  }

  /** The latest heartbeat round received in the promised ballot, or 0. */
  get heardRound(): number {
    return this.#heard.ballot === this.#member.term ? this.#heard.round : 0
  }

  /** Answers a pre-vote. It supports the candidate unless a leader is alive or this member is far better placed. */
  canvassed(from: NodeId, request: Request): void {
    const member = this.#member
    if (this.#electionTimer.isInTouchWithLeader && member.leader !== from) return
    if (this.#electionTimer.isPagingForAnother(from)) return
    const isFarAhead =
      member.configurationIndex >= request.first || member.commitIndex - request.first >= maxLagSlots
    if (!this.#canReport(request) || (isFarAhead && member.mayCampaign)) return
    this.#electionTimer.giveWay()
    member.tell(from, { kind: 'support' })
  }

  /** Phase 1b. One promise covers all slots (section 3). The same ballot may ask again, for the next page. */
  prepare(from: NodeId, ballot: number, request: Request): void {
    const member = this.#member
    if (!this.#canReport(request) || !this.#admits(from, ballot)) return
    this.#electionTimer.awaitBallot()
    const { first } = request
    const votes = member.slots.votes(first, ballot, member.options.messageBytesMax)
    if (first + votes.length <= member.slots.lastIndex) this.#electionTimer.turnedPage(from)
    member.tell(from, { kind: 'promise', first, last: member.slots.lastIndex, votes })
  }

  /** Phase 2b. Slots are independent, so values are accepted even after a gap. */
  accept(from: NodeId, ballot: number, { first, values, chosen, round }: MessageOf<'accept'>): void {
    const member = this.#member
    const { slots, durability } = member
    if (!this.#follows(from, ballot, round)) return
    const gapSlots = first - 1 - slots.lastIndex
    const count = gapSlots <= maxGapSlots ? values.length : 0
    if (count > 0) member.accept(values)
    const heldThrough = slots.heldThrough(ballot)
    // A vote of another ballot may be for a value that was not chosen.
    member.learn(Math.min(chosen, heldThrough))
    // The answer to a heartbeat does not wait for the disk.
    const held = count > 0 ? heldThrough : Math.min(heldThrough, durability.persistedIndex)
    const missing = heldThrough < first - 1 ? heldThrough + 1 : 0
    const claimedIndex = count > 0 ? Math.max(held, first + count - 1) : 0
    member.tell(
      from,
      { kind: 'accepted', first, count, held, missing, chosen: slots.chosenIndex, round },
      claimedIndex,
    )
  }

  takeChunk(message: Chunk): void {
    const member = this.#member
    const { from, term, round, transferId, snapshot } = message
    if (!this.#follows(from, term, round)) return
    member.flush()
    if (snapshot.index <= member.commitIndex) this.confirmSnapshot(from, transferId, snapshot)
    // Persist the promise first, or a crash could leave values from a ballot above this member's next one.
    else if (member.durability.hardStateBarrier === 0) member.emit({ type: 'acceptSnapshot', message })
  }

  confirmSnapshot(to: NodeId, transferId: number, { index }: SnapshotMeta): void {
    if (this.#member.leader !== to) return
    const reply = { transferId, offset: 0, installed: true, index, round: this.heardRound }
    this.#member.send(to, { type: 'installSnapshotReply', ...reply }, index)
  }

  /** Whether a promise would be complete. Omitting compacted or lost votes would make those slots look free. */
  #canReport({ first, heldIndex, heldTerm }: Request): boolean {
    if (first < this.#member.slots.firstIndex) return false
    return !this.#member.hasLostVotes({ index: heldIndex, term: heldTerm })
  }

  /** P1a: an acceptor takes part in a ballot unless it has promised a higher one. */
  #admits(from: NodeId, ballot: number): boolean {
    if (ballot < this.#member.term) {
      this.#member.tell(from, { kind: 'preempted' })
      return false
    }
    this.#member.promise(ballot)
    return true
  }

  /** Accepts the sender as leader, unless a higher ballot was promised. Returns whether it did. */
  #follows(leader: NodeId, ballot: number, round: number): boolean {
    if (!this.#admits(leader, ballot)) return false
    this.#member.become('follower', leader)
    this.#heard = { ballot, round: Math.max(round, this.heardRound) }
    this.#electionTimer.heardFromLeader()
    return true
  }
}
