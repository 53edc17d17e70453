import { faultsTolerated } from '../../protocols/consensus.ts'
import { minimumOf } from '../../protocols/in-sync/view-rules.ts'
import type { GroupView } from '../../protocols/machine.ts'
import { isJoint } from '../../protocols/raft/configuration.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { SimulatedProcess } from '../world/simulated-process.ts'
import type { StoreCluster } from './store-cluster.ts'

/**
 * Decides whether a simulation may destroy a node's disk. Each group may lose only as many voters for good as its
 * protocol tolerates, and none during a membership change, when that number is unknown. Any node may crash, though.
 */
export class Survival {
  readonly #cluster: StoreCluster
  readonly #nowMs: () => number
  /** The periods in which no disk may be lost. */
  readonly #protectedPeriods = new Set<{ readonly untilMs: number }>()

  constructor(cluster: StoreCluster, nowMs: () => number) {
    this.#cluster = cluster
    this.#nowMs = nowMs
  }

  mayDamage(candidate: SimulatedProcess): boolean {
    const id = this.#cluster.idOf(candidate)
    // A disk that was already replaced holds nothing that its node had promised.
    return !this.#cluster.isOut(id) && this.mayLose(id)
  }

  mayLose(id: NodeId): boolean {
    const { groups, records } = this.#cluster
    if (this.#isProtected || records.isChanging) return false
    for (const { configuration, syncView, protocol } of groups.values()) {
      if (syncView !== undefined && !this.#syncGroupSurvives(syncView, id)) return false
      if (isJoint(configuration)) return false
      const { voters } = configuration
      const lost = voters.filter((voter) => voter === id || this.#cluster.isOut(voter))
      if (voters.includes(id) && lost.length > faultsTolerated(protocol, voters.length)) return false
    }
    return true
  }

  /** Whether the other voters keep a majority without this one, even if none of the nodes that are out comes back. */
  mayLeave(id: NodeId): boolean {
    const { voters } = this.#cluster.own.configuration
    const left = voters.filter((voter) => voter !== id)
    const healthy = left.filter((voter) => !this.#cluster.isOut(voter))
    return left.length > 0 && healthy.length * 2 > left.length
  }

  /**
   * Forbids the loss of any disk while the outcome of a membership change is unknown. That lasts `forMs` at most.
   * Call the returned function once the outcome is known.
   */
  keepQuiet(forMs: number): () => void {
    const quiet = { untilMs: this.#nowMs() + forMs }
    this.#protectedPeriods.add(quiet)
    return () => this.#protectedPeriods.delete(quiet)
  }

  /**
   * Whether a primary-backup group or chain survives the loss of this disk. Its in-sync set may shrink to its minimum
   * at any time, so it must keep a live replica, and be able to reach that size.
   */
  #syncGroupSurvives(view: GroupView, id: NodeId): boolean {
    const lost = view.members.filter((member) => member === id || this.#cluster.isOut(member)).length
    const minimum = minimumOf(view)
    return !view.members.includes(id) || (lost < minimum && view.members.length - lost >= minimum)
  }

  get #isProtected(): boolean {
    const nowMs = this.#nowMs()
    return [...this.#protectedPeriods].some(({ untilMs }) => nowMs < untilMs)
  }
}
