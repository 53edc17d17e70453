import type { Random } from '../../core/contracts/world.ts'
import { Core } from '../raft/core.ts'
import { isBehind } from '../raft/log-position.ts'
import type { HardState, LogPosition, NodeId, RaftOptions, RestoredState } from '../raft/types.ts'
import { encodeFrame } from './codec.ts'
import type { Candidate, Credentials } from './credentials.ts'
import type { Frame, PeerState } from './packets.ts'

/**
 * The history and the two epochs of a member. `term` is the accepted epoch (`f.p` in the paper); the place of the vote holds the current epoch (`f.a`).
 * No message leaves before both are durable.
 */
export class ZabCore extends Core {
  readonly #floor: LogPosition
  #currentEpoch: number

  constructor(options: RaftOptions, restored: RestoredState, random: Random, nowMs: number) {
    const { hardState, snapshot, votingFloor } = restored
    // The base class would write a term that it raises, and `hardState` cannot be read before this constructor has run.
    const term = Math.max(hardState.term, snapshot?.term ?? 0)
    super(options, { ...restored, hardState: { term, vote: 0 } }, random, nowMs)
    this.#floor = votingFloor ?? { index: 0, term: 0 }
    this.#currentEpoch = hardState.vote
    if (term > hardState.term) this.hardStateChanged()
  }

  override get vote(): number {
    return this.#currentEpoch
  }

  override get hardState(): HardState {
    return { term: this.term, vote: this.#currentEpoch }
  }

  /** A member that gave up a log still speaks for it. */
  get credentials(): Credentials {
    const { lastIndex: index, lastTerm: term } = this.log
    const lastZxid = isBehind(index, term, this.#floor) ? this.#floor : { index, term }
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

  /** Promises to take nothing more from leaders of earlier epochs (step f.1.2). */
  acceptEpoch(epoch: number): void {
    this.becomeFollower(epoch, 0)
  }

  /** The same promise by the prospective leader itself. */
  proposeEpoch(epoch: number): void {
    this.becomeFollower(epoch - 1, 0)
    this.becomeCandidate()
  }

  /** The accepted epoch becomes the current one with the next write. */
  enterEpoch(): void {
    this.#currentEpoch = this.term
    this.hardStateChanged()
  }

  /** The log now holds the initial history of the accepted epoch (step f.2.1). Writes keep their order, so the disk never has the epoch without the history. */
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
