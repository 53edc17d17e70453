import { encodeConfiguration, isJoint, leaveJoint } from '../raft/configuration.ts'
import type { Progress } from '../raft/progress.ts'
import type { Configuration, EntryKind, NodeId } from '../raft/types.ts'
import { HandOver } from '../raft/hand-over.ts'
import type { Member } from './member.ts'
import type { MessageOf } from './messages.ts'
import type { Recovered } from './phase-one.ts'
import { PhaseTwo } from './phase-two.ts'
import { firstStep } from './stop-sign.ts'
import { bytesOfValues, noData, type Value } from './values.ts'
import { RoundLeader } from '../raft/round-leader.ts'
import { admitChange, admitProposal, type ChangeRefusal } from '../raft/proposals.ts'

/** The distinguished proposer and learner (section 3), from the end of phase 1 to the end of its ballot. */
export class Leader extends RoundLeader {
  readonly handOver: HandOver
  /** It has found a stop sign. It gets the slots up to that chosen, takes no commands, and ends. */
  readonly isStopped: boolean
  readonly #member: Member
  readonly #phaseTwo: PhaseTwo
  /** The open slots that hold a configuration, in order. */
  readonly #openChanges: number[] = []
  #openBytes = 0
  #isDone = false

  constructor(member: Member, { values, isStopped }: Recovered) {
    const phaseTwo = new PhaseTwo(member)
    super(member, phaseTwo.peers)
    this.isStopped = isStopped
    this.#member = member
    this.#phaseTwo = phaseTwo
    // Any voter may begin a higher ballot at any time. The leader waits for its open slots only so that their proposers get an answer.
    this.handOver = new HandOver(member, this.peers, {
      isReady: (heir) =>
        member.commitIndex >= phaseTwo.lastIndex && this.peers.get(heir)?.matchIndex === phaseTwo.lastIndex,
      tell: (heir) => {
        phaseTwo.announce()
        member.tell(heir, { kind: 'takeOver' })
      },
    })
    // The opening entry closes the earlier ballots: their values in later slots are ghosts.
    const index = member.commitIndex + values.length + 1
    const opening: Value = { index, term: member.term, kind: 'empty', data: noData }
    this.#propose(isStopped ? values : [...values, opening])
    this.armHeartbeat()
  }

  get round(): number {
    return this.#phaseTwo.round
  }

  /** Its opening entry is chosen, so it knows all that earlier ballots have chosen. */
  get isReady(): boolean {
    return this.#member.slots.chosenTerm === this.#member.term
  }

  get isOver(): boolean {
    return this.#isDone || this.handOver.hasResigned
  }

  propose(id: number, data: readonly Uint8Array[]): void {
    if (admitProposal(this.#member, this.#tail, id, data, this.#isLeaving)) this.#proposeNew('command', data)
  }

  changeConfiguration(id: number, target: Configuration): void {
    const member = this.#member
    if (!admitChange(member, this.#tail, id, target, this.#changeRefusal())) return
    this.#proposeNew('configuration', [encodeConfiguration(firstStep(member.configuration, target))])
  }

  accepted(from: NodeId, answer: MessageOf<'accepted'>): void {
    const peer = this.heardFrom(from, answer.round)
    if (peer === undefined) return
    this.#phaseTwo.accepted(peer, answer)
    this.#goOn(peer)
  }

  /** Learns the slots that a majority has accepted. It pauses at each configuration, because the votes after it are counted by that one. */
  learn(): void {
    const member = this.#member
    const before = member.commitIndex
    while (!this.#isDone) {
      const change = this.#openChanges[0] ?? Number.POSITIVE_INFINITY
      const index = Math.min(this.#phaseTwo.acceptedByQuorum(), change)
      if (index <= member.commitIndex) break
      this.#openBytes -= bytesOfValues(member.slots.values(member.commitIndex + 1, index, Infinity))
      member.learn(index)
      if (index === change) this.#openChanges.shift()
      if (index === member.configurationIndex) this.#configurationChosen()
    }
    if (member.commitIndex > before && !this.#isDone) this.#learned()
  }

  /** An acceptor's round may be that of another ballot. */
  protected override heardFrom(from: NodeId, round: number): Progress | undefined {
    return round > this.round ? undefined : super.heardFrom(from, round)
  }

  protected installed(peer: Progress, index: number): void {
    this.#phaseTwo.holds(peer, index)
    this.#goOn(peer)
  }

  protected sendRound(): void {
    this.#phaseTwo.beginRound()
  }

  protected announceCommit(): void {
    this.#phaseTwo.announce()
  }

  get #tail(): { lastIndex: number; bytes: number } {
    return { lastIndex: this.#phaseTwo.lastIndex, bytes: this.#openBytes }
  }

  get #isLeaving(): boolean {
    return this.isStopped || this.handOver.isUnderWay
  }

  #changeRefusal(): ChangeRefusal | undefined {
    if (this.handOver.isUnderWay) return 'transferring'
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
    this.#openBytes += bytesOfValues(values)
    this.#phaseTwo.propose(values)
  }

  #goOn(peer: Progress): void {
    this.learn()
    if (!this.#isDone) this.#phaseTwo.feed(peer)
  }

  #learned(): void {
    const { configuration, commitIndex } = this.#member
    if (this.isReady && isJoint(configuration) && this.#openChanges.length === 0)
      this.#proposeNew('configuration', [encodeConfiguration(leaveJoint(configuration))])
    this.beginReadRound()
    // While slots are open, their accepts carry the news.
    if (commitIndex >= this.#phaseTwo.lastIndex) this.armAnnouncement()
  }

  /**
   * A leader that wrote the stop sign itself goes on with the new voters without a phase 1. Its opening entry lies before the stop sign, so no lower ballot can have
   * chosen anything after it.
   */
  #configurationChosen(): void {
    const member = this.#member
    if (this.isStopped && member.commitIndex === this.#phaseTwo.lastIndex) {
      this.announceCommit()
      this.#isDone = true
      return
    }
    this.peers.configurationChanged(this.round + 1)
    this.peers.configurationCommitted()
    // The new voters cannot vouch for what the old ones chose during a round.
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
