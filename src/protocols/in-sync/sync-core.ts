import type { MachineEffect } from '../machine.ts'
import { Core } from '../raft/core.ts'
import type { NodeId } from '../raft/types.ts'
import type { MessageBody } from '../raft/member-core.ts'

/** Raft's term, log and commit index, where the term is the epoch and a vote for itself says that this copy has led in it. */
export class SyncCore extends Core {
  /** Entries come from a neighbour, who need not be the leader. */
  isRelayed = false
  /** When the leader was last heard; before that, when the epoch or this start began. */
  heardMs = this.nowMs
  /** The newest round of this epoch's leader, however it came here. */
  round = 0
  #more: MachineEffect[] = []

  /** An effect that raft does not have. It comes after the others of the step. */
  emitLast(effect: MachineEffect): void {
    this.#more.push(effect)
  }

  takeEffects(): readonly MachineEffect[] {
    const effects = this.endStep()
    return this.#more.length === 0 ? effects : [...effects, ...this.#more.splice(0)]
  }

  enterEpoch(epoch: number): void {
    this.becomeFollower(epoch, 0)
    this.heardMs = this.nowMs
    this.round = 0
  }

  /** Entries, or a part of a snapshot, came from `sender`. */
  override heardFromLeader(sender: NodeId, round: number): void {
    if (this.isRelayed) this.round = Math.max(this.round, round)
    else this.follow(sender, round)
  }

  /** The leader itself has spoken. */
  follow(leader: NodeId, round: number): void {
    super.heardFromLeader(leader, round)
    this.heardMs = this.nowMs
    this.round = Math.max(this.round, round)
  }

  /** What a neighbour is told to be on this disk, the leader is told too: it alone commits. */
  override send(to: NodeId, body: MessageBody, claimedIndex = 0): void {
    super.send(to, body, claimedIndex)
    if (body.type === 'appendEntriesReply' && body.success && this.leader !== 0 && to !== this.leader)
      super.send(this.leader, body, claimedIndex)
  }

  /** In a chain, the last answer may have gone to another predecessor. */
  override repeatsAnswer(): boolean {
    return false
  }

  /** Only the leader of an epoch makes its entries: a log that ends in one is a prefix of that leader's. */
  get isPrefixOfLeader(): boolean {
    return this.log.lastTerm === this.term
  }
}
