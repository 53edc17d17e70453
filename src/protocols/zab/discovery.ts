import type { NodeId } from '../raft/types.ts'
import { isOlder } from './credentials.ts'
import type { AckEpoch } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

/**
 * Zab's phase 1 at the prospective leader: it chooses an epoch, and gets a quorum's promise for it. In the paper, it
 * then fetches that quorum's best history. Like ZooKeeper, it keeps its own, and counts only followers that are no
 * newer.
 */
export class Discovery {
  readonly #core: ZabCore
  readonly #connected = new Set<NodeId>()
  readonly #promised = new Set<NodeId>()
  #highestEpoch: number
  #hasEpoch = false

  /** The new epoch will be later than `epochSeen`. */
  constructor(core: ZabCore, epochSeen: number) {
    this.#core = core
    this.#highestEpoch = Math.max(core.term, epochSeen)
    this.connected(core.id, core.term)
  }

  get hasEpoch(): boolean {
    return this.#hasEpoch
  }

  /** Whether a quorum has promised (step l.1.2). The leader's own promise counts once it is durable. */
  get isComplete(): boolean {
    const core = this.#core
    if (!this.#hasEpoch || !core.areEpochsDurable) return false
    return core.isQuorum((voter) => voter === core.id || this.#promised.has(voter))
  }

  /** Records a follower's CEPOCH. With a quorum of them, it proposes the new epoch (step l.1.1). */
  connected(from: NodeId, acceptedEpoch: number): void {
    if (this.#hasEpoch) return
    this.#connected.add(from)
    this.#highestEpoch = Math.max(this.#highestEpoch, acceptedEpoch)
    if (!this.#core.isQuorum((voter) => this.#connected.has(voter))) return
    this.#hasEpoch = true
    this.#core.proposeEpoch(this.#highestEpoch + 1)
    this.#core.persist([])
  }

  /** Counts an ACKEPOCH. Two prospective leaders may choose the same epoch, but a follower promises only one. */
  acknowledged(from: NodeId, ackEpoch: AckEpoch): void {
    if (ackEpoch.isPromise && !isOlder(this.#core.credentials, ackEpoch)) this.#promised.add(from)
  }
}
