import { encodeConfiguration, isJoint, leaveJoint, stepTowards } from './configuration.ts'
import type { Core } from './core.ts'
import { Peers } from './peers.ts'
import type { Progress } from './progress.ts'
import { Replicator } from './replicator.ts'
import { type Configuration, type Message, mayLagFlag, type NodeId } from './types.ts'
import { LazyFollowers } from './lazy-followers.ts'
import { HandOver } from './hand-over.ts'
import { RoundLeader } from './round-leader.ts'
import { admitChange, admitProposal, type ChangeRefusal, Uncommitted } from './proposals.ts'

type AppendEntriesReply = Extract<Message, { type: 'appendEntriesReply' }>
type Propose = { readonly id: number; readonly data: readonly Uint8Array[] }
type ChangeConfiguration = { readonly id: number; readonly target: Configuration }

/** The state and duties of a Raft leader for one term: replication, commits, reads and membership changes. */
export class Leadership extends RoundLeader {
  readonly handOver: HandOver
  readonly term: number
  readonly #core: Core
  readonly #replicator: Replicator
  readonly #lazy: LazyFollowers
  #committedInTerm = false
  readonly #uncommitted: Uncommitted
  /** The index of the configuration whose commit needs a follow-up, or 0 if no membership change is in progress. */
  #openChangeIndex: number

  constructor(core: Core) {
    super(core, new Peers(core))
    this.#core = core
    this.term = core.term
    this.#replicator = new Replicator(core)
    this.#lazy = new LazyFollowers(core)
    this.#uncommitted = new Uncommitted(core)
    this.handOver = new HandOver(core, this.peers, {
      begun: (heir) => {
        this.#lazy.endSpares()
        this.lease?.forfeit()
        this.#replicator.replicate(this.peers.get(heir) as Progress)
      },
      isReady: (heir) => this.peers.get(heir)?.matchIndex === core.log.lastIndex,
      tell: (heir) => core.send(heir, { type: 'timeoutNow' }),
    })
    const isChanging = core.configurationIndex > core.commitIndex || isJoint(core.configuration)
    this.#openChangeIndex = isChanging ? core.configurationIndex : 0
  }

  /** Whether the leader should step down at the end of this step. */
  get isOver(): boolean {
    return this.handOver.hasResigned
  }

  get isReady(): boolean {
    return this.#committedInTerm
  }

  get round(): number {
    return this.#replicator.round
  }

  /** Appends an empty entry. A leader learns what is committed only by committing in its own term (paper section 8). */
  begin(): void {
    this.#uncommitted.append('empty', [new Uint8Array(0)])
    this.beginRound()
  }

  override get nextDeadlineMs(): number {
    return Math.min(super.nextDeadlineMs, this.#lazy.dueMs(this.reads.isConfirming))
  }

  /** Sends the messages that were postponed, if any. */
  flush(): void {
    if (this.#lazy.dueMs(false) !== Infinity) this.beginRound()
  }

  override read(from: NodeId, id: number): void {
    const peer = this.peers.get(from)
    if (peer !== undefined) this.#setMayLag(peer, false)
    super.read(from, id)
  }

  override tick(): void {
    super.tick()
    if (this.#core.nowMs >= this.#lazy.dueMs(this.reads.isConfirming)) this.beginRound()
    // A failed transfer may have delayed the end of a membership change.
    this.#followUpChange()
  }

  propose({ id, data }: Propose): void {
    if (!admitProposal(this.#core, this.#uncommitted, id, data, this.handOver.isInProgress)) return
    this.#uncommitted.append('command', data)
    this.#lazy.proposed()
    this.endQuiet()
    for (const peer of this.peers.values()) this.#replicate(peer)
  }

  /** Starts a membership change: one at a time, and only after a commit in this term (thesis 4.1, and its erratum). */
  changeConfiguration({ id, target }: ChangeConfiguration): void {
    if (!admitChange(this.#core, this.#uncommitted, id, target, this.#changeRefusal())) return
    this.#appendConfiguration(stepTowards(this.#core.configuration, target))
  }

  /** Called when a write to this node's own disk has finished. */
  persisted(): void {
    this.#advanceCommit()
  }

  handleAppendReply(message: AppendEntriesReply): void {
    const peer = this.heardFrom(message.from, message.round)
    if (peer === undefined) return
    if (!message.success) {
      this.#replicator.refused(peer, message)
      return
    }
    if (this.#replicator.matched(peer, message.matchIndex)) {
      this.#advanceCommit()
      this.handOver.proceed()
    }
    this.#setMayLag(peer, message.conflictIndex === mayLagFlag)
    this.#replicate(peer)
  }

  snapshotInstalled(): void {
    this.#uncommitted.recount()
  }

  protected installed(peer: Progress, index: number): void {
    this.#replicator.matched(peer, index)
    this.#advanceCommit()
    this.#replicator.replicate(peer)
  }

  /** The heartbeat slows down while every follower is up to date, and has answered the last round. */
  protected override heartbeatIntervalMs(): number {
    const { log, options } = this.#core
    const { heartbeatMs, quietHeartbeatMs = 0, electionTimeoutMs } = options
    if (this.lease !== undefined || !(quietHeartbeatMs > heartbeatMs)) return heartbeatMs
    for (const { matchIndex, toldCommitIndex, ackedRound } of this.peers.values())
      if (Math.min(matchIndex, toldCommitIndex) < log.lastIndex || ackedRound < this.round) return heartbeatMs
    return Math.max(heartbeatMs, Math.min(quietHeartbeatMs, electionTimeoutMs / 4))
  }

  protected sendRound(isForReads: boolean): void {
    if (!isForReads) this.#lazy.flushed(this.reads.isConfirming)
    this.#replicator.beginRound()
    for (const peer of this.peers.values())
      if (!isForReads || !this.#lazy.postponesReadRound(peer)) this.#replicator.heartbeat(peer)
  }

  protected announceCommit(): void {
    for (const peer of this.peers.values()) if (this.#needsAnnouncement(peer)) this.#replicator.announce(peer)
  }

  #needsAnnouncement(peer: Progress): boolean {
    return peer.toldCommitIndex < this.#core.commitIndex && !this.#lazy.postponesAnnouncement(peer)
  }

  #replicate(peer: Progress): void {
    if (!this.#lazy.postponesEntries(peer)) this.#replicator.replicate(peer)
  }

  #setMayLag(peer: Progress, mayLag: boolean): void {
    const hasNewReader = peer.mayLag && !mayLag
    peer.mayLag = mayLag
    if (!hasNewReader) return
    this.#replicator.replicate(peer)
    if (this.#needsAnnouncement(peer)) this.#replicator.announce(peer)
  }

  /** Only an entry of the current term commits by counting replicas. Earlier ones commit with it (paper 5.4.2). */
  #advanceCommit(): void {
    const { log, quorum, commitIndex } = this.#core
    const index = quorum.acknowledged(this.peers.matchIndexOf)
    if (index <= commitIndex || log.term(index) !== this.term) return
    this.#uncommitted.commitTo(index)
    this.#committedInTerm = true
    this.#lazy.committed(this.peers.values())
    this.#followUpChange()
    this.beginReadRound()
    // Entries in flight carry the commit index. Without any, announce it, or followers wait for a heartbeat.
    if (index < log.lastIndex) return
    for (const peer of this.peers.values()) if (this.#needsAnnouncement(peer)) this.armAnnouncement()
  }

  /** Continues a membership change after its configuration has committed. */
  #followUpChange(): void {
    const { configuration, commitIndex, isVoter, isEligible } = this.#core
    if (this.#openChangeIndex === 0 || commitIndex < this.#openChangeIndex || !this.#committedInTerm) return
    if (isJoint(configuration)) {
      // During a transfer, leave this to the heir. One more entry could make it lose the election.
      if (!this.handOver.isInProgress) this.#appendConfiguration(leaveJoint(configuration))
      return
    }
    this.#openChangeIndex = 0
    this.peers.configurationCommitted()
    if (!isVoter) this.#resign()
    else if (!isEligible) this.handOver.giveWay()
  }

  #changeRefusal(): ChangeRefusal | undefined {
    if (this.handOver.isInProgress) return 'transferring'
    if (!this.#committedInTerm) return 'not-ready'
    return this.#openChangeIndex === 0 ? undefined : 'in-progress'
  }

  /** Appends `configuration`, which takes effect at once (thesis section 4.1). */
  #appendConfiguration(configuration: Configuration): void {
    this.#uncommitted.append('configuration', [encodeConfiguration(configuration)])
    this.#openChangeIndex = this.#core.configurationIndex
    const hasNewcomers = this.peers.configurationChanged(this.round + 1)
    this.lease?.renounce()
    this.#lazy.endSpares()
    this.renewQuorumDeadline()
    if (hasNewcomers) this.beginRound()
    else for (const peer of this.peers.values()) this.#replicator.replicate(peer)
  }

  /** Steps down after this leader's removal has committed (thesis 4.2.2), and tells an heir to campaign at once. */
  #resign(): void {
    this.lease?.forfeit()
    for (const peer of this.peers.values()) this.#replicator.announce(peer)
    const heir = this.handOver.resign()
    if (heir !== undefined) this.#core.send(heir, { type: 'timeoutNow' })
  }
}
