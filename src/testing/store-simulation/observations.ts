import type { Clock } from '../../core/contracts/world.ts'
import type { LeaseRecord } from '../checkers/lease-life.ts'
import type { WatchObservation } from '../checkers/watch-guarantees.ts'
import { HistoryRecorder } from '../history/history-recorder.ts'
import type { Answer } from '../invariants/answers.ts'
import type { LocalLook } from '../invariants/local-reads-monotone.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { LockWatcher } from './lock-watcher.ts'

/** A watch that may still be receiving events. */
export interface LiveWatch extends WatchObservation {
  readonly batches: WatchObservation['batches'][number][]
  /** The revision up to which it has received every event. */
  toldUntil: number
  /** False once its client has stopped listening. */
  isLive: boolean
}

/** What the clients of a run saw, in true simulated time, and the samples that were taken of the replicas. */
export class Observations {
  /** The history of calls on single keys, with their revisions. */
  readonly keys: HistoryRecorder
  /** The history of transactions over several keys. */
  readonly txns: HistoryRecorder
  readonly answers: Answer[] = []
  readonly leases: LeaseRecord[] = []
  readonly watches: LiveWatch[] = []
  readonly looks: LocalLook[] = []
  readonly locks = new LockWatcher()
  readonly #violated: (violation: InvariantViolation) => void
  constructor(clock: Pick<Clock, 'monotonicMs'>, violated: (violation: InvariantViolation) => void) {
    this.keys = new HistoryRecorder(clock)
    this.txns = new HistoryRecorder(clock)
    this.#violated = violated
  }

  /** Ends the locks and watches of a client process that was killed. */
  died(nowMs: number, process: string): void {
    this.locks.died(nowMs, process)
    for (const watch of this.watches) if (watch.name.startsWith(`${process}.`)) watch.isLive = false
  }

  /** Fails the run with a violation of this invariant. */
  violated(invariant: string, message: string): void {
    this.#violated(new InvariantViolation(invariant, message))
  }
}
