import { hindered } from '../model/hindrance.ts'
import { conflict, type Footprint, footprintOf, type PreparedTxns } from '../model/prepared-txns.ts'
import type { RequestOf } from '../model/shard-requests.ts'
import { maxWaitMs } from './shard-reads.ts'
import type { WaitingCalls } from './waiting-calls.ts'

/**
 * On the leader: holds a transaction back while a lock is in its way, instead of spending a write on its refusal. No `prepare` overtakes one that waits; else lists that
 * overlap would keep their range locked for ever. The model alone decides about locks, so this affects only fairness.
 */
export class LockLine {
  readonly #waiting: WaitingCalls
  readonly #locks: () => PreparedTxns
  /** In their order, until their commands are applied. */
  readonly #line = new Set<Footprint>()

  constructor(waiting: WaitingCalls, locks: () => PreparedTxns) {
    this.#waiting = waiting
    this.#locks = locks
  }

  /** Calls `propose` when it is the request's turn; that calls `left` when the command has ended. Throws for one that may not wait. */
  enter(request: RequestOf<'txn' | 'prepare'>, propose: (left: () => void) => void): void {
    if (this.#locks().size === 0 && this.#line.size === 0) return propose(() => {})
    const footprint = footprintOf(request.txn)
    const isTurn = (): boolean =>
      !this.#locks().block(footprint) && (request.type === 'txn' || !this.#isBehindOthers(footprint))
    if (isTurn()) return propose(() => {})
    if (request.type === 'prepare' && !request.mayWait) throw hindered('locked')
    const left = (): void => {
      this.#line.delete(footprint)
    }
    this.#waiting.add(isTurn, maxWaitMs, () => propose(left))
    this.#line.add(footprint)
  }

  #isBehindOthers(footprint: Footprint): boolean {
    for (const other of this.#line) {
      if (other === footprint) return false
      if (conflict(other, footprint)) return true
    }
    return false
  }
}
