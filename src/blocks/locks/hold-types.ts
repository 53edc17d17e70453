import type { FenceStamp } from '../../core/block/fencing.ts'
import type { KeyRight, Right } from '../../core/block/right.ts'

/** An acquired lock, set of locks, or semaphore permit. Release it when you are done. */
export interface Hold extends Right, AsyncDisposable {
  /** The fencing token. It is greater than that of every earlier conflicting holder. */
  readonly token: number
  /** The fencing stamp to pass to `PostgresGuard`, `GuardedFile` or `HttpGuard`. */
  readonly stamp: FenceStamp
  /** True while this process is certain to be a holder. It is evaluated on each access. */
  readonly isHeld: boolean
  /**
   * Releases the lock or permits. If the store is unreachable, it rejects; you can retry, or let the lease
   * expire. Idempotent.
   */
  release(): Promise<void>
  /** The same as `release()`. */
  close(): Promise<void>
}

/** A single acquired lock or semaphore permit. */
export interface SingleHold extends Hold, KeyRight {
  /** The name of the lock or semaphore. */
  readonly name: string
}
