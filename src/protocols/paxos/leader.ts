import { bytesOfEntries } from '../raft/log.ts'
import { encodeConfiguration, isJoint, leaveJoint } from '../raft/configuration.ts'
import type { Progress } from '../raft/progress.ts'
import type { Configuration, EntryKind, NodeId } from '../raft/types.ts'
import { HandOver } from '../raft/hand-over.ts'
import type { Member } from './member.ts'
import type { MessageOf } from './messages.ts'
import type { Recovered } from './phase-one.ts'
import { PhaseTwo } from './phase-two.ts'
import { firstStep } from './stop-sign.ts'
import { noData, type Value } from './values.ts'
import { RoundLeader } from '../raft/round-leader.ts'
import { admitChange, admitProposal, type ChangeRefusal } from '../raft/proposals.ts'

/** The Multi-Paxos leader, or distinguished proposer (section 3), from the end of phase 1 until its ballot ends. */
export class Leader extends RoundLeader {
  readonly handOver: HandOver
  /** True if phase 1 found a stop sign (a change of voters). The leader only completes the slots up to it. */
  readonly isStopped: boolean
  readonly #member: Member
  readonly #phaseTwo: PhaseTwo
  /** The undecided slots that hold a configuration, in order. */
  readonly #openChanges: number[] = []
  #openBytes = 0
  #isDone = false

  constructor(member: Member, { values, isStopped }: Recovered) {
    const phaseTwo = new PhaseTwo(member)
    super(member, phaseTwo.peers)
    this.isStopped = isStopped
    this.#member = member
    this.#phaseTwo = phaseTwo
    // Any voter may begin a higher ballot at any time. Waiting for open slots only gets their proposers an answer.
    this.handOver = new HandOver(member, this.peers, {
      isReady: (heir) =>
        member.commitIndex >= phaseTwo.lastIndex && this.peers.get(heir)?.matchIndex === phaseTwo.lastIndex,
      tell: (heir) => {
        phaseTwo.announce()
        member.tell(heir, { kind: 'takeOver' })
      },
    })
    // The opening entry closes all earlier ballots: their values in later slots will be applied as no-ops.
    const index = member.commitIndex + values.length + 1
    const opening: Value = { index, term: member.term, kind: 'empty', data: noData }
    this.#propose(isStopped ? values : [...values, opening])
    this.armHeartbeat()
  }

  get round(): number {
    return this.#phaseTwo.round
  }

  /** Whether the opening entry is chosen, so that this leader knows all that earlier ballots chose. */
  get isReady(): boolean {
    return this.#member.slots.chosenTerm === this.#member.term
  }

  get isOver(): boolean {
    return this.#isDone || this.handOver.hasResigned
  }

  propose(id: number, data: readonly Uint8Array[]): void {
    if (admitProposal(this.#member, this.#uncommitted, id, data, this.#isLeaving))
      this.#proposeNew('command', data)
  }

  changeConfiguration(id: number, target: Configuration): void {
    const member = this.#member
    if (!admitChange(member, this.#uncommitted, id, target, this.#changeRefusal())) return
    this.#proposeNew('configuration', [encodeConfiguration(firstStep(member.configuration, target))])
  }

  accepted(from: NodeId, answer: MessageOf<'accepted'>): void {
    const peer = this.heardFrom(from, answer.round)
    if (peer === undefined) return
    this.#phaseTwo.accepted(peer, answer)
    this.#learnAndFeed(peer)
  }

  /** Learns the slots that a majority has accepted. It stops at each configuration, which decides the next quorum. */
  learn(): void {
    const member = this.#member
    const before = member.commitIndex
    while (!this.#isDone) {
      const change = this.#openChanges[0] ?? Number.POSITIVE_INFINITY
      const index = Math.min(this.#phaseTwo.acceptedByQuorum(), change)
      if (index <= member.commitIndex) break
      this.#openBytes -= bytesOfEntries(member.slots.values(member.commitIndex + 1, index, Infinity))
      member.learn(index)
      if (index === change) this.#openChanges.shift()
      if (index === member.configurationIndex) this.#configurationChosen()
    }
    if (member.commitIndex > before && !this.#isDone) this.#learned()
  }

  /** Ignores a round that this ballot has not reached, since it belongs to another ballot. */
  protected override heardFrom(from: NodeId, round: number): Progress | undefined {
    return round > this.round ? undefined : super.heardFrom(from, round)
  }

  protected installed(peer: Progress, index: number): void {
    this.#phaseTwo.holds(peer, index)
    this.#learnAndFeed(peer)
  }

  protected sendRound(): void {
    this.#phaseTwo.beginRound()
  }

  protected announceCommit(): void {
    this.#phaseTwo.announce()
  }

  get #uncommitted(): { lastIndex: number; bytes: number } {
    return { lastIndex: this.#phaseTwo.lastIndex, bytes: this.#openBytes }
  }

  get #isLeaving(): boolean {
    return this.isStopped || this.handOver.isInProgress
  }

  #changeRefusal(): ChangeRefusal | undefined {
    if (this.handOver.isInProgress) return 'transferring'
    if (!this.isReady) return 'not-ready'
    return this.#openChanges.length > 0 ? 'in-progress' : undefined
  }

  #proposeNew(kind: EntryKind, data: readonly Uint8Array[]): void {
    const { term } = this.#member
    const first = this.#phaseTwo.lastIndex + 1
    this.#propose(data.map((datum, at) => ({ index: first + at, term, kind, data: datum })))
  }

  #propose(values: readonly Value[]): void {
    for (const { kind, index } of values) if (kind === 'configuration') this.#openChanges.push(index)
    this.#openBytes += bytesOfEntries(values)
    this.#phaseTwo.propose(values)
  }

  #learnAndFeed(peer: Progress): void {
    this.learn()
    if (!this.#isDone) this.#phaseTwo.feed(peer)
  }

  #learned(): void {
    const { configuration, commitIndex } = this.#member
    if (this.isReady && isJoint(configuration) && this.#openChanges.length === 0)
      this.#proposeNew('configuration', [encodeConfiguration(leaveJoint(configuration))])
    this.beginReadRound()
    // While slots are open, their accepts carry the chosen index.
    if (commitIndex >= this.#phaseTwo.lastIndex) this.armAnnouncement()
  }

  // A leader that wrote the stop sign itself continues with the new voters, without a phase 1. Its opening entry
  // precedes the stop sign, so no lower ballot can have chosen anything after it.
  #configurationChosen(): void {
    const member = this.#member
    if (this.isStopped && member.commitIndex === this.#phaseTwo.lastIndex) {
      this.announceCommit()
      this.#isDone = true
      return
    }
    this.peers.configurationChanged(this.round + 1)
    this.peers.configurationCommitted()
    // The new voters cannot confirm a read round that the old ones began.
    this.reads.startOver()
    this.beginRound()
    if (isJoint(member.configuration) || member.quorum.has(member.id)) {
      if (!member.isEligible) this.handOver.giveWay()
      return
    }
    const heir = this.handOver.resign()
    if (heir !== undefined) member.tell(heir, { kind: 'takeOver' })
    this.#isDone = true
  }
}
