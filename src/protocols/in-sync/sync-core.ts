import type { MachineEffect } from '../machine.ts'
import { Core } from '../raft/core.ts'
import type { NodeId } from '../raft/types.ts'
import type { MessageBody } from '../raft/member-core.ts'

/** Raft's core, reused for in-sync replication. The term is the epoch, and a vote for itself marks an epoch it led. */
export class SyncCore extends Core {
  /** True in a chain, where entries come from a predecessor that need not be the leader. */
  isRelayed = false
  /** When the leader was last heard from, or else when the epoch or this process began. */
  heardMs = this.nowMs
  /** The latest heartbeat round of this epoch's leader, whether received directly or relayed. */
  round = 0
  #extraEffects: MachineEffect[] = []

  /** Emits an effect that Raft does not have, after the step's other effects. */
  emitLast(effect: MachineEffect): void {
    this.#extraEffects.push(effect)
  }

  takeEffects(): readonly MachineEffect[] {
    const effects = this.endStep()
    return this.#extraEffects.length === 0 ? effects : [...effects, ...this.#extraEffects.splice(0)]
  }

  enterEpoch(epoch: number): void {
    this.becomeFollower(epoch, 0)
    this.heardMs = this.nowMs
    this.round = 0
  }

  /** Called when entries or a snapshot chunk arrive from `sender`. */
  override heardFromLeader(sender: NodeId, round: number): void {
    if (this.isRelayed) this.round = Math.max(this.round, round)
    else this.follow(sender, round)
  }

  /** Records a message that came from the leader itself. */
  follow(leader: NodeId, round: number): void {
    super.heardFromLeader(leader, round)
    this.heardMs = this.nowMs
    this.round = Math.max(this.round, round)
  }

  /** Copies each acknowledgement of a predecessor's entries to the leader, which alone commits. */
  override send(to: NodeId, body: MessageBody, claimedIndex = 0): void {
    super.send(to, body, claimedIndex)
    if (body.type === 'appendEntriesReply' && body.success && this.leader !== 0 && to !== this.leader)
      super.send(this.leader, body, claimedIndex)
  }

  /** Never skips a repeated reply: in a chain, the last one may have gone to another predecessor. */
  override repeatsAnswer(): boolean {
    return false
  }

  /** Only an epoch's leader creates its entries, so a log that ends in one is a prefix of that leader's. */
  get isPrefixOfLeader(): boolean {
    return this.log.lastTerm === this.term
  }
}
