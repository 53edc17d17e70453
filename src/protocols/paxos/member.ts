import { assert } from '../../core/base/assert.ts'
import { ConfigurationHistory } from '../raft/configuration-history.ts'
import { isVoterOf } from '../raft/configuration.ts'
import { isBehind } from '../raft/log-position.ts'
import { Quorum } from '../raft/quorum.ts'
import type {
  Entry,
  LogPosition,
  NodeId,
  RaftOptions,
  RestoredState,
  Role,
  SnapshotMeta,
} from '../raft/types.ts'
import { maxProposerId, proposerOf } from './ballot.ts'
import { encodeMessage, type PaxosMessage } from './messages.ts'
import { Slots } from './slots.ts'
import { restoredVote, storedVote, type Value } from './values.ts'
import { MemberCore } from '../raft/member-core.ts'

const emptyLog: LogPosition = { index: 0, term: 0 }

/**
 * The state that a Multi-Paxos member's acceptor, learner and proposer share. Its `configuration` is the newest
 * chosen one; one that is only accepted has no effect.
 *
 * The hard state stores the promised ballot as `term`, and the chosen index as `vote`. The chosen index is saved with
 * other writes, and may lag. Only a newly chosen configuration forces a write, or a restart could look for voters
 * that are gone.
 */
export class Member extends MemberCore {
  readonly slots: Slots
  #quorum: Quorum
  #promised: number
  /** No vote of this member, kept or compacted, has a higher ballot. */
  #maxVotedBallot: number

  constructor(options: RaftOptions, restored: RestoredState, nowMs: number) {
    assert(options.leaseDriftMax === 0, 'Paxos has no lease reads: leaseDriftMax is 0')
    const { hardState, snapshot, entries } = restored
    const base = snapshot ?? emptyLog
    // Votes up to a snapshot's index may be for values that were not chosen.
    const votes = entries.filter(({ index }) => index > base.index).map(restoredVote)
    const first = votes[0]?.value.index ?? base.index + 1
    assert(first === base.index + 1, 'no gap between snapshot and slots', { first, snapshot })
    const slots = new Slots(base, votes)
    const term = Math.max(hardState.term, base.term)
    const configurations = ConfigurationHistory.restore({ ...restored, entries: [] })
    super(options, restored, { term, lastIndex: slots.lastIndex, configurations, nowMs })
    this.slots = slots
    this.#quorum = new Quorum({ voters: this.configuration.voters })
    this.#promised = term
    this.#maxVotedBallot = snapshot === undefined ? 0 : term
    for (const { ballot } of votes) this.#maxVotedBallot = Math.max(this.#maxVotedBallot, ballot)
    // A replica that was deleted leaves its hard state behind, but no slots.
    this.learn(Math.min(hardState.vote, this.slots.lastIndex))
    this.isHardStateDirty = false
    if ((entries.at(-1)?.index ?? base.index) < base.index) this.persist([], snapshot)
  }

  /** The highest ballot that this member has promised. */
  get term(): number {
    return this.#promised
  }

  get vote(): NodeId {
    return proposerOf(this.#promised)
  }

  get log(): Slots {
    return this.slots
  }

  protected get lastTerm(): number {
    return Math.max(this.#maxVotedBallot, this.slots.chosenTerm)
  }

  get commitIndex(): number {
    return this.slots.chosenIndex
  }

  /** The quorum for the open slots up to the next configuration. It excludes outgoing voters. */
  get quorum(): Quorum {
    return this.#quorum
  }

  /** An outgoing voter may lead too, since the new voters may not yet know that they are voters. */
  get mayCampaign(): boolean {
    // This ID does not fit in a ballot, so the member only accepts and learns.
    if (this.id > maxProposerId) return false
    const isWilling = this.isEligible || this.isOnlyVoter
    return isWilling && isVoterOf(this.configuration, this.id) && !this.hasLostVotes(emptyLog)
  }

  /** Whether this member lost votes that may matter, which neither it nor a candidate at `position` has regained. */
  hasLostVotes(position: LogPosition): boolean {
    const floor = this.votingFloor
    if (!isBehind(position.index, position.term, floor)) return false
    if (!isBehind(this.slots.chosenIndex, this.slots.chosenTerm, floor)) return false
    const ownPosition = this.slots.position
    return isBehind(ownPosition.index, ownPosition.term, floor)
  }

  /** Sends a message once the promise, and the votes up to `claimedIndex`, are durable (section 2.5). */
  tell(to: NodeId, message: PaxosMessage, claimedIndex = 0): void {
    this.send(to, { type: 'protocol', data: encodeMessage(message) }, claimedIndex)
  }

  become(role: Exclude<Role, 'pre-candidate'>, leader: NodeId = 0): void {
    this.setRole(role, leader)
  }

  /** Promises to accept nothing below `ballot`. A higher ballot ends this member's own. */
  promise(ballot: number): void {
    if (ballot <= this.#promised) return
    this.#promised = ballot
    this.isHardStateDirty = true
    this.become('follower')
  }

  /** Accepts values of the promised ballot. */
  accept(values: readonly Value[]): void {
    const changed = this.slots.accept(this.#promised, values)
    if (changed[0] === undefined) return
    this.#maxVotedBallot = this.#promised
    this.durability.truncated(changed[0].value.index)
    this.persist(changed.map(storedVote))
  }

  /** Marks the slots up to `index` as chosen. This member's votes there must be for the chosen values. */
  learn(index: number): readonly Entry[] {
    if (index <= this.slots.chosenIndex) return []
    // A leader that was just deposed must fail its proposals before another leader's entries answer them.
    this.announce()
    const entries = this.slots.choose(index)
    if (this.configurations.appended(entries)) this.#configurationChanged()
    this.emit({ type: 'apply', entries })
    return entries
  }

  /** Continues from a durable snapshot that is ahead of the chosen slots, and has replaced the applied state. */
  install(snapshot: SnapshotMeta): void {
    const { persistedIndex } = this.durability
    this.slots.skipTo(snapshot)
    this.applied(snapshot.index)
    this.configurations.reset(snapshot)
    this.#configurationChanged()
    if (persistedIndex < snapshot.index) this.durability.replaced(snapshot.index)
    this.persist([], snapshot)
  }

  persist(entries: readonly Entry[], snapshot?: SnapshotMeta): void {
    const sequence = this.durability.begin(this.slots.lastIndex, this.isHardStateDirty)
    const hardState = { term: this.#promised, vote: this.slots.chosenIndex }
    this.isHardStateDirty = false
    this.emit({ type: 'persist', sequence, hardState, entries, ...(snapshot !== undefined && { snapshot }) })
  }

  #configurationChanged(): void {
    const { configuration, index } = this.configurations.newest
    this.#quorum = new Quorum({ voters: configuration.voters })
    this.isHardStateDirty = true
    this.emit({ type: 'configurationChanged', configuration, index })
  }
}
