import type { Progress } from '../raft/progress.ts'
import { LeaderReads } from '../raft/read-index.ts'
import type { NodeId } from '../raft/types.ts'
import type { Learners } from './learners.ts'
import type { ZabCore } from './zab-core.ts'

/**
 * A Zab leader's rounds of PING, and the reads that wait for them. A follower answers only while its accepted epoch
 * is this leader's, so a quorum of answers proves that no later epoch was established. ZooKeeper's `sync` lacks that
 * proof.
 */
export class Pings {
  readonly #core: ZabCore
  readonly #learners: Learners
  readonly #reads: LeaderReads
  #round = 0

  constructor(core: ZabCore, learners: Learners) {
    this.#core = core
    this.#learners = learners
    this.#reads = new LeaderReads(core)
  }

  /** Starts a read. Call it only on an established leader, which knows what is committed. */
  read(from: NodeId, id: number): void {
    this.#reads.add(from, id)
    if (this.#reads.needsRound) this.beginRound()
  }

  beginRound(): void {
    const round = ++this.#round
    this.#reads.roundBegun(round)
    for (const learner of this.#learners.handlers())
      if (learner.isDiscovered) learner.session?.send({ kind: 'PING', round })
    this.#confirmReads()
  }

  answered(progress: Progress, round: number): void {
    if (round <= progress.ackedRound) return
    progress.ackedRound = round
    this.#confirmReads()
  }

  dropReads(): void {
    this.#reads.dropAll()
  }

  #confirmReads(): void {
    if (!this.#reads.isConfirming) return
    this.#reads.roundConfirmed(this.#core.quorum.acknowledged(this.#learners.ackedRoundOf))
    if (this.#reads.needsRound) this.beginRound()
  }
}
