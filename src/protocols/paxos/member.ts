import { assert } from '../../core/base/assert.ts'
import { ConfigurationHistory } from '../raft/configuration-history.ts'
import { isVoterOf } from '../raft/configuration.ts'
import type { MessageBody } from '../raft/core.ts'
import { Durability } from '../raft/durability.ts'
import { isBehind } from '../raft/log-position.ts'
import { Quorum } from '../raft/quorum.ts'
import type {
  Configuration,
  Entry,
  LogPosition,
  Message,
  NodeId,
  RaftEffect,
  RaftOptions,
  RaftStatus,
  RestoredState,
  SnapshotMeta,
} from '../raft/types.ts'
import { proposerIdMax, proposerOf } from './ballot.ts'
import { encodeMessage, type PaxosMessage } from './messages.ts'
import { Slots } from './slots.ts'
import { restoredVote, storedVote, type Value } from './values.ts'

type Role = 'follower' | 'candidate' | 'leader'

const beginning: LogPosition = { index: 0, term: 0 }

/**
 * The state that acceptor, learner and proposer share, and the effects of the current step.
 *
 * The hard state holds the promised ballot as `term`, and the chosen index as `vote`. The chosen index rides along with other writes and may lag. Only a newly
 * chosen configuration forces a write: a member that forgot it would look for voters that are gone.
 */
export class Member {
  readonly options: RaftOptions
  readonly slots: Slots
  readonly durability: Durability
  readonly #configurations: ConfigurationHistory
  readonly #votingFloor: LogPosition
  #quorum: Quorum
  #promised: number
  /** No vote of this member, kept or compacted, has a higher ballot. */
  #votedBallotMax: number
  /** The hard state has changed in a way that messages must wait for. */
  #isDirty = false
  #role: Role = 'follower'
  #leader: NodeId = 0
  #appliedIndex: number
  #nowMs: number
  #effects: RaftEffect[] = []
  #announced: { role: Role; term: number; leader: NodeId }
  /** May lead: see the event `setEligible`. */
  isEligible = true

  constructor(options: RaftOptions, restored: RestoredState, nowMs: number) {
    assert(options.leaseDriftMax === 0, 'Paxos has no lease reads: leaseDriftMax is 0')
    const { hardState, snapshot, entries } = restored
    const base = snapshot ?? beginning
    // Votes up to a snapshot's index may be for values that were not chosen.
    const votes = entries.filter(({ index }) => index > base.index).map(restoredVote)
    const first = votes[0]?.value.index ?? base.index + 1
    assert(first === base.index + 1, 'no gap between snapshot and slots', { first, snapshot })
    this.options = options
    this.slots = new Slots(base, votes)
    this.durability = new Durability(this.slots.lastIndex)
    this.#configurations = ConfigurationHistory.restore({ ...restored, entries: [] })
    this.#quorum = new Quorum({ voters: this.configuration.voters })
    this.#votingFloor = restored.votingFloor ?? beginning
    this.#promised = Math.max(hardState.term, base.term)
    this.#votedBallotMax = snapshot === undefined ? 0 : this.#promised
    for (const { ballot } of votes) this.#votedBallotMax = Math.max(this.#votedBallotMax, ballot)
    this.#appliedIndex = base.index
    this.#nowMs = nowMs
    this.#announced = { role: 'follower', term: this.#promised, leader: 0 }
    // A copy that was given up leaves its hard state behind, but no slots.
    this.learn(Math.min(hardState.vote, this.slots.lastIndex))
    this.#isDirty = false
    if ((entries.at(-1)?.index ?? base.index) < base.index) this.#persist([], snapshot)
  }

  get id(): NodeId {
    return this.options.id
  }

  /** The highest ballot that this member has promised. */
  get term(): number {
    return this.#promised
  }

  get role(): Role {
    return this.#role
  }

  get leader(): NodeId {
    return this.#leader
  }

  get commitIndex(): number {
    return this.slots.chosenIndex
  }

  get nowMs(): number {
    return this.#nowMs
  }

  /** The newest that is known to be chosen. A configuration that is only accepted has no force. */
  get configuration(): Configuration {
    return this.#configurations.newest.configuration
  }

  get configurationIndex(): number {
    return this.#configurations.newest.index
  }

  /** Decides the first open slot, and those after it up to the next configuration. Outgoing voters have no say. */
  get quorum(): Quorum {
    return this.#quorum
  }

  get isOnlyVoter(): boolean {
    return this.#quorum.isOnly(this.id)
  }

  /** An outgoing voter may lead too: perhaps none of the new voters knows yet that it is one. */
  get mayCampaign(): boolean {
    // No ballot can name it, so it only accepts and learns.
    if (this.id > proposerIdMax) return false
    const isWilling = this.isEligible || this.isOnlyVoter
    return isWilling && isVoterOf(this.configuration, this.id) && !this.hasLostVotes(beginning)
  }

  /** Whether this member gave up votes that may matter, and neither it nor a candidate at `position` makes up for them. */
  hasLostVotes(position: LogPosition): boolean {
    const floor = this.#votingFloor
    if (!isBehind(position.index, position.term, floor)) return false
    if (!isBehind(this.slots.chosenIndex, this.slots.chosenTerm, floor)) return false
    const own = this.slots.position
    return isBehind(own.index, own.term, floor)
  }

  configurationAt(index: number): Configuration {
    return this.#configurations.at(index)
  }

  status(): Omit<RaftStatus, 'progress' | 'nextDeadlineMs' | 'committedInTerm'> {
    const { id, role, term, leader, commitIndex, configuration, configurationIndex, isEligible } = this
    return {
      id,
      role,
      term,
      vote: proposerOf(term),
      leader,
      commitIndex,
      appliedIndex: this.#appliedIndex,
      firstIndex: this.slots.firstIndex,
      lastIndex: this.slots.lastIndex,
      lastTerm: Math.max(this.#votedBallotMax, this.slots.chosenTerm),
      persistedIndex: this.durability.persistedIndex,
      configuration,
      configurationIndex,
      isEligible,
    }
  }

  beginStep(nowMs: number): void {
    assert(nowMs >= this.#nowMs, 'time does not go back', { nowMs, before: this.#nowMs })
    this.#nowMs = nowMs
  }

  endStep(): RaftEffect[] {
    this.flush()
    this.#announce()
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  emit(effect: RaftEffect): void {
    this.#effects.push(effect)
  }

  /** The message leaves once the promise is durable, and the votes up to `claimedIndex` too (section 2.5). */
  send(to: NodeId, body: MessageBody, claimedIndex = 0): void {
    this.flush()
    const after = Math.max(this.durability.hardStateBarrier, this.durability.entriesBarrier(claimedIndex))
    const message = { from: this.id, to, term: this.#promised, ...body } as Message
    this.emit({ type: 'send', message, after })
  }

  tell(to: NodeId, message: PaxosMessage, claimedIndex = 0): void {
    this.send(to, { type: 'protocol', data: encodeMessage(message) }, claimedIndex)
  }

  /** Starts to write the hard state, if messages must wait for it. */
  flush(): void {
    if (this.#isDirty) this.#persist([])
  }

  become(role: Role, leader: NodeId = 0): void {
    this.#role = role
    this.#leader = leader
  }

  /** Accepts nothing below `ballot` from now on. A higher ballot ends this member's own. */
  promise(ballot: number): void {
    if (ballot <= this.#promised) return
    this.#promised = ballot
    this.#isDirty = true
    this.become('follower')
  }

  /** Accepts values of the promised ballot. */
  accept(values: readonly Value[]): void {
    const changed = this.slots.accept(this.#promised, values)
    if (changed[0] === undefined) return
    this.#votedBallotMax = this.#promised
    this.durability.truncated(changed[0].value.index)
    this.#persist(changed.map(storedVote))
  }

  /** This member's votes up to `index` are for the chosen values. */
  learn(index: number): readonly Entry[] {
    if (index <= this.slots.chosenIndex) return []
    // A leader that was just deposed must fail its proposals before another leader's entries answer them.
    this.#announce()
    const entries = this.slots.choose(index)
    if (this.#configurations.appended(entries)) this.#configurationChanged()
    this.emit({ type: 'apply', entries })
    return entries
  }

  applied(index: number): void {
    assert(index <= this.commitIndex, 'applies what is chosen', { index, chosenIndex: this.commitIndex })
    this.#appliedIndex = Math.max(this.#appliedIndex, index)
    this.#configurations.prune(this.#appliedIndex)
  }

  /** The model stands at `snapshot`, which is durable and ahead of the chosen slots. */
  install(snapshot: SnapshotMeta): void {
    const { persistedIndex } = this.durability
    this.slots.skipTo(snapshot)
    this.#appliedIndex = snapshot.index
    this.#configurations.reset(snapshot)
    this.#configurationChanged()
    if (persistedIndex < snapshot.index) this.durability.replaced(snapshot.index)
    this.#persist([], snapshot)
  }

  /** The state at `snapshot.index` is durable. Keeps `keepEntries` before it. */
  compact(snapshot: SnapshotMeta, keepEntries: number): void {
    const index = snapshot.index - keepEntries
    if (index < this.slots.firstIndex) return
    this.slots.compact(index)
    this.emit({ type: 'compactLog', index })
  }

  #persist(entries: readonly Entry[], snapshot?: SnapshotMeta): void {
    const sequence = this.durability.begin(this.slots.lastIndex, this.#isDirty)
    const hardState = { term: this.#promised, vote: this.slots.chosenIndex }
    this.#isDirty = false
    this.emit({ type: 'persist', sequence, hardState, entries, ...(snapshot !== undefined && { snapshot }) })
  }

  #configurationChanged(): void {
    const { configuration, index } = this.#configurations.newest
    this.#quorum = new Quorum({ voters: configuration.voters })
    this.#isDirty = true
    this.emit({ type: 'configurationChanged', configuration, index })
  }

  #announce(): void {
    const { role, term, leader } = this.#announced
    if (role === this.#role && term === this.#promised && leader === this.#leader) return
    this.#announced = { role: this.#role, term: this.#promised, leader: this.#leader }
    this.emit({ type: 'stateChanged', ...this.#announced })
  }
}
