import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { isRemoval, type WaitQueue, type QueueView, type QueuePosition } from './wait-queue.ts'
import { lockQueueRange } from './lock-entry.ts'
import type { LockMode } from './lock-types.ts'

/**
 * Builds the wait queue of a lock. Its holders and waiters ("parties") have one key each. A reader's key is
 * `NAME/r-ID`. A writer's is `NAME/ID`, and ids begin with a letter before `r`. So a reader never reads or watches
 * other readers.
 */
const readerMark = 'r'

/** The wait queue of a lock: strictly first come, first served. Consecutive readers hold the lock together. */
export function lockWaitQueue(name: string, mode: LockMode): WaitQueue {
  const span = lockQueueRange(name)
  const writers = { key: span.key, end: span.key + readerMark }
  const readers = { key: writers.end, end: span.end }
  const queue = {
    name,
    what: `lock "${name}"`,
    span,
    isSemaphore: false,
    nearestCount: 2,
    position: positionBehind,
  }
  if (mode === 'write') return { ...queue, ahead: [writers, readers], keyOf: (id) => span.key + id }
  return { ...queue, ahead: [writers], beside: readers, keyOf: (id) => `${readers.key}-${id}` }
}

export function modeOfKey(key: ByteString): LockMode {
  return key.startsWith(`${readerMark}-`, key.lastIndexOf('/') + 1) ? 'read' : 'write'
}

/** Splits a lock's keys into holders and waiters, both in arrival order. */
export function lockParties(kvs: readonly KeyValue[]): {
  readonly holders: readonly KeyValue[]
  readonly waiters: readonly KeyValue[]
} {
  const queue = byCreation(kvs)
  const firstWriter = queue.findIndex(({ key }) => modeOfKey(key) === 'write')
  const holderCount = firstWriter === -1 ? queue.length : Math.max(1, firstWriter)
  return { holders: queue.slice(0, holderCount), waiters: queue.slice(holderCount) }
}

/**
 * A party waits until all earlier ones have left. It first watches the second closest, and then the closest. So it
 * knows when it is next, and gets the lock from the release's watch event, without a read. Its valid lease shows that
 * its own key still exists; a forced release reaches it as it reaches any holder.
 */
function positionBehind({ before, hasAllBefore, counts }: QueueView): QueuePosition {
  const watched = before.at(-2) ?? before.at(-1)
  if (watched === undefined) return { waitsFor: undefined, turnsAhead: 0, compare: [] }
  return {
    waitsFor: { key: watched.key, isOver: isRemoval, grantsTurn: hasAllBefore && before.length === 1 },
    // Each writer takes a turn of its own, and `counts[0]` is the number of writers that were ahead on arrival.
    turnsAhead: hasAllBefore ? lockParties(before).waiters.length + 1 : Math.max(1, counts[0] ?? 0),
    compare: [],
  }
}
