import type { Clock } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/** The stability of a group's leadership, as seen by one member. */
export interface LeadershipStatus {
  /** The number of leader changes since this member started, including the first election. */
  readonly changesTotal: number
  /** The number of leader changes in the last hour, capped at 100. */
  readonly changesLastHour: number
  /** Milliseconds since the leader last changed or was lost. Absent before the first election. */
  readonly forMs?: number
}

const hourMs = 3_600_000
const maxChanges = 100

/** Records a group's leader changes, for the node's status. */
export class LeadershipLog {
  readonly #clock: Clock
  readonly #changedMs: number[] = []
  #leader: NodeId = 0
  #lastLeader: NodeId = 0
  #sinceMs: number | undefined
  #total = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the current leader, or 0 for none. The same leader after a gap does not count as a change. */
  saw(leader: NodeId): void {
    if (leader === this.#leader) return
    const nowMs = this.#clock.monotonicMs()
    this.#leader = leader
    this.#sinceMs = nowMs
    if (leader === 0 || leader === this.#lastLeader) return
    this.#lastLeader = leader
    this.#total++
    this.#changedMs.push(nowMs)
    if (this.#changedMs.length > maxChanges) this.#changedMs.shift()
  }

  status(): LeadershipStatus {
    const nowMs = this.#clock.monotonicMs()
    return {
      changesTotal: this.#total,
      changesLastHour: this.#changedMs.filter((atMs) => nowMs - atMs <= hourMs).length,
      forMs: this.#sinceMs === undefined ? undefined : Math.round(nowMs - this.#sinceMs),
    }
  }
}
