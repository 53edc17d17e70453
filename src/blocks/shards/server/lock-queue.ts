import { hindered } from '../model/hindrance.ts'
import { conflict, type Footprint, footprintOf, type PreparedTxns } from '../model/prepared-txns.ts'
import type { RequestOf } from '../model/shard-requests.ts'
import { maxWaitMs } from './shard-reads.ts'
import type { WaitingCalls } from './waiting-calls.ts'

/**
 * The leader's queue of transactions that wait for a lock, which saves a log entry for each rejection. No `prepare`
 * overtakes a waiting transaction, or overlapping listings could keep their range locked forever. The model alone
 * enforces locks, so this queue affects only fairness.
 */
export class LockQueue {
  readonly #waiting: WaitingCalls
  readonly #locks: () => PreparedTxns
  /** The waiting transactions in order. Each stays until its command is applied. */
  readonly #queue = new Set<Footprint>()

  constructor(waiting: WaitingCalls, locks: () => PreparedTxns) {
    this.#waiting = waiting
    this.#locks = locks
  }

  /** Calls `propose` once the request's keys are free. `leave` frees its place. Throws if it must wait but may not. */
  enter(request: RequestOf<'txn' | 'prepare'>, propose: (leave: () => void) => void): void {
    if (this.#locks().size === 0 && this.#queue.size === 0) return propose(() => {})
    const footprint = footprintOf(request.txn)
    const isTurn = (): boolean =>
      !this.#locks().conflictsWith(footprint) && (request.type === 'txn' || !this.#isBehindOthers(footprint))
    if (isTurn()) return propose(() => {})
    if (request.type === 'prepare' && !request.mayWait) throw hindered('locked')
    const leave = (): void => {
      this.#queue.delete(footprint)
    }
    this.#waiting.add(isTurn, maxWaitMs, () => propose(leave))
    this.#queue.add(footprint)
  }

  #isBehindOthers(footprint: Footprint): boolean {
    for (const other of this.#queue) {
      if (other === footprint) return false
      if (conflict(other, footprint)) return true
    }
    return false
  }
}
