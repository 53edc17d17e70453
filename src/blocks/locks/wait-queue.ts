import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import type { Compare, KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'

/**
 * The wait queue of a lock or semaphore, and the rules by which one caller gets its turn. Each holder or waiter (a
 * "party") has one key, and create revisions order them. A turn depends only on earlier parties, which can only leave.
 */
export interface WaitQueue {
  readonly name: string
  /** The queue's name in errors, such as `lock "orders"`. */
  readonly what: string
  /** The keys of all parties. */
  readonly span: KeySpan
  /** The key ranges of the parties that this caller may have to wait for. Each sorts roughly by arrival. */
  readonly ahead: readonly KeySpan[]
  /** The key range of parties that never block this caller, such as a reader's fellow readers. */
  readonly beside?: KeySpan
  /** A semaphore's values (permits, limit) decide who holds, so its reads include values, and later parties too. */
  readonly isSemaphore: boolean
  /** Reading this many of the closest earlier parties shows whether the caller must wait, and for whom. */
  readonly nearestCount: number
  /** The number of holders that a semaphore is expected to have room for. */
  readonly expectedLimit?: number
  /** The key of a semaphore's stored limit. It is read with the queue, but is no party. */
  readonly limitKey?: ByteString
  /** The key of a new party. */
  keyOf(id: string): ByteString
  /** Throws if the caller may not join the queue at all. It goes by the earliest party in the view. */
  admit?(view: QueueView): void
  /** The caller's position, or `undefined` if the view is too small to tell. Throws if the turn can never come. */
  position(view: QueueView, own: Fence): QueuePosition | undefined
}

/** What one party has read of its wait queue. */
export interface QueueView {
  /** The earlier parties in arrival order: all of them, or the closest ones. */
  readonly before: readonly KeyValue[]
  readonly hasAllBefore: boolean
  /** How many keys each range of `ahead` had when this party arrived. */
  readonly counts: readonly number[]
  /** This party and the later ones. `undefined` unless all of them were read. */
  readonly later: readonly KeyValue[] | undefined
  /** The entry under the queue's `limitKey`, if there is one. */
  readonly storedLimit: KeyValue | undefined
  /** All keys of the queue, if they come from a read that several waiters share. */
  readonly whole?: readonly KeyValue[] | undefined
}

/** A party's position in a wait queue at one revision. */
export interface QueuePosition {
  /** `undefined` once the party's turn has come. */
  readonly waitsFor: WakeCondition | undefined
  /** How many turns come before the party's own. It is a lower bound, unless the whole queue was read. */
  readonly turnsAhead: number
  /** The conditions that must still hold when the party takes its turn. */
  readonly compare: readonly Compare[]
  /** For a semaphore: the tokens of all holders, including this party. */
  readonly live?: readonly number[]
  /** For a semaphore: the limit in force. */
  readonly limit?: number
}

/** The keys that a waiter watches, and the events after which it checks its position again. */
export interface WakeCondition {
  readonly key: ByteString
  readonly end?: ByteString
  readonly isOver: (event: WatchEvent) => boolean
  /** True if such an event means that the turn has come, so that no read is needed. */
  readonly grantsTurn?: boolean
}

export function isRemoval(event: WatchEvent): boolean {
  return event.type === 'delete'
}
