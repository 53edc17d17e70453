import type { LeaseId } from '../../contracts/store.ts'

/**
 * The messages between the application and the renewal thread. Renewal times travel through shared memory instead
 * (`shared-slots.ts`), so that a loop sees them as soon as it is unblocked.
 */
export type RenewalRequest =
  /** Start renewing this lease. Its slot has been written. */
  | {
      readonly type: 'add'
      readonly lease: LeaseId
      readonly slot: number
      readonly ttlMs: number
      readonly sentMs: number
      /** The time between renewals. Default: a third of the TTL. */
      readonly intervalMs?: number
    }
  /** Stop renewing this lease. The answer is `removed`. */
  | { readonly type: 'remove'; readonly lease: LeaseId }

export type RenewalNotice =
  /** The thread will not write this lease's slot again, so the slot may be reused. */
  | { readonly type: 'removed'; readonly lease: LeaseId }
  /** Renewal has stopped: the store has no such lease (`gone`), or did not answer in time (`lapsed`). */
  | { readonly type: 'gaveUp'; readonly lease: LeaseId; readonly reason: 'gone' | 'lapsed' }
  /** A renewal failed and will be retried. The message explains a later loss. */
  | { readonly type: 'failed'; readonly lease: LeaseId; readonly message: string }
