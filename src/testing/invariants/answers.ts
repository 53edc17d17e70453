import type { KeyRange, KeyValue } from '../../core/contracts/store.ts'

/** The client and timing of one call, in simulated time. */
interface AnswerHead {
  readonly client: string
  readonly calledAt: number
  readonly returnedAt: number
}

/** The result of a transaction that writes `values`, which are unique within the run. */
export interface WriteAnswer extends AnswerHead {
  readonly kind: 'write'
  /** The written values, by key. */
  readonly values: ReadonlyMap<string, string>
  /**
   * Whether the write was applied (`acknowledged`), failed its condition (`refused`), certainly had no effect
   * (`none`), or may have been applied (`unknown`).
   */
  readonly outcome: 'acknowledged' | 'refused' | 'none' | 'unknown'
  readonly revision?: number
}

export interface ReadAnswer extends AnswerHead {
  readonly kind: 'read'
  readonly consistency: 'linearizable' | 'serializable'
  readonly range: KeyRange
  /** The revision that the store reported for the read. */
  readonly revision: number
  readonly kvs: readonly KeyValue[]
}

/** The result of another acknowledged call that reports a revision, such as a delete or a lease revocation. */
export interface RevisionAnswer extends AnswerHead {
  readonly kind: 'revision'
  readonly revision: number
}

export type Answer = WriteAnswer | ReadAnswer | RevisionAnswer
