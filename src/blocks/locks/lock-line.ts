import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { isRemoval, type WaitQueue, type QueueView, type Standing } from './line.ts'
import { lockQueueRange } from './lock-entry.ts'
import type { LockMode } from './lock-types.ts'

/**
 * A reader's key is `NAME/r-ID`. A writer's is `NAME/ID`, and ids begin with a letter before `r`. So readers have a
 * key range of their own, and a reader never reads or watches other readers.
 */
const readerMark = 'r'

/** The wait queue of a lock: strictly first come, first served. Consecutive readers hold the lock together. */
export function lockWaitQueue(name: string, mode: LockMode): WaitQueue {
  return mode === 'read' ? readerQueue(name) : writerQueue(name)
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
  const holding = firstWriter === -1 ? queue.length : Math.max(1, firstWriter)
  return { holders: queue.slice(0, holding), waiters: queue.slice(holding) }
}

function writerQueue(name: string): WaitQueue {
  const span = lockQueueRange(name)
  const { writers, readers } = spansOf(span)
  return { ...queueBase(name, span), ahead: [writers, readers], keyOf: (id) => span.key + id }
}

function readerQueue(name: string): WaitQueue {
  const span = lockQueueRange(name)
  const { writers, readers } = spansOf(span)
  return {
    ...queueBase(name, span),
    ahead: [writers],
    beside: readers,
    keyOf: (id) => `${span.key}${readerMark}-${id}`,
  }
}

function queueBase(name: string, span: KeySpan) {
  return { name, what: `lock "${name}"`, span, hasManyHolders: false, nearest: 2, standing: standingBehind }
}

function spansOf({ key, end }: KeySpan): { readonly writers: KeySpan; readonly readers: KeySpan } {
  const middle = key + readerMark
  return { writers: { key, end: middle }, readers: { key: middle, end } }
}

/**
 * A party waits until all earlier ones have left. It first watches the second closest, and then the closest. So it
 * knows when it is next, and gets the lock from the release's watch event, without a read. Its valid lease shows that
 * its own key still exists; a forced release reaches it as it reaches any holder.
 */
function standingBehind({ before, hasAllBefore, counts }: QueueView): Standing {
  const watched = before.at(-2) ?? before.at(-1)
  if (watched === undefined) return { waitsFor: undefined, turnsAhead: 0, compare: [] }
  return {
    waitsFor: { key: watched.key, isOver: isRemoval, isLast: hasAllBefore && before.length === 1 },
    // Each writer takes a turn of its own.
    turnsAhead: hasAllBefore ? lockParties(before).waiters.length + 1 : Math.max(1, counts[0] ?? 0),
    compare: [],
  }
}
