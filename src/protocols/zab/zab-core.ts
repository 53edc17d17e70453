import type { Random } from '../../core/contracts/world.ts'
import { Core } from '../raft/core.ts'
import { isBehind } from '../raft/log-position.ts'
import type { HardState, NodeId, RaftOptions, RestoredState } from '../raft/types.ts'
import { encodeFrame } from './codec.ts'
import type { Candidate, Credentials } from './credentials.ts'
import type { Frame, PeerState } from './packets.ts'

/**
 * A Zab member's history and two epochs, on top of Raft's core. `term` holds the accepted epoch (`f.p` in the paper),
 * and `vote` the current epoch (`f.a`). No message leaves before both are durable.
 */
export class ZabCore extends Core {
  #currentEpoch: number

  constructor(options: RaftOptions, restored: RestoredState, random: Random, nowMs: number) {
    const { hardState, snapshot } = restored
    // Raise the term here. The base class would persist it, and `hardState` is not readable until this returns.
    const term = Math.max(hardState.term, snapshot?.term ?? 0)
    super(options, { ...restored, hardState: { term, vote: 0 } }, random, nowMs)
    this.#currentEpoch = hardState.vote
    if (term > hardState.term) this.isHardStateDirty = true
  }

  override get vote(): number {
    return this.#currentEpoch
  }

  override get hardState(): HardState {
    return { term: this.term, vote: this.#currentEpoch }
  }

  /** A member that has discarded its log still reports where that log ended. */
  get credentials(): Credentials {
    const { lastIndex: index, lastTerm: term } = this.log
    const lastZxid = isBehind(index, term, this.votingFloor) ? this.votingFloor : { index, term }
    return { currentEpoch: this.#currentEpoch, lastZxid }
  }

  get asCandidate(): Candidate {
    return { id: this.id, ...this.credentials }
  }

  get areEpochsDurable(): boolean {
    return this.durability.hardStateBarrier === 0
  }

  isQuorum(belongs: (voter: NodeId) => boolean): boolean {
    return this.quorum.acknowledged((voter) => Number(belongs(voter))) === 1
  }

  /** Promises to accept nothing more from leaders of earlier epochs (step f.1.2). */
  acceptEpoch(epoch: number): void {
    this.becomeFollower(epoch, 0)
  }

  /** Makes the same promise as the prospective leader itself. */
  proposeEpoch(epoch: number): void {
    this.becomeFollower(epoch - 1, 0)
    this.becomeCandidate()
  }

  /** Makes the accepted epoch the current one, with the next write. */
  enterEpoch(): void {
    this.#currentEpoch = this.term
    this.isHardStateDirty = true
  }

  /** Enters the epoch once the log has its initial history (step f.2.1), which ordered writes make durable first. */
  adoptHistory(): void {
    if (this.#currentEpoch === this.term) return
    this.enterEpoch()
    this.persist([])
  }

  post(to: NodeId, frame: Frame, epoch: number = this.term): void {
    this.sendInTerm(epoch, to, { type: 'protocol', data: encodeFrame(frame) })
  }

  notify(to: NodeId, state: PeerState, vote: NodeId): void {
    this.post(to, { kind: 'NOTIFICATION', state, vote, ...this.credentials })
  }
}
