import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { isRemoval, type Line, type LineView, type Standing } from './line.ts'
import { lockQueueRange } from './lock-entry.ts'
import type { LockMode } from './lock-types.ts'

/**
 * A reader's key is `NAME/r-ID`, a writer's `NAME/ID`, whose id begins with a letter before it: all writers come before all readers in the order of keys, so a reader
 * reads and watches no reader, however many there are.
 */
const readerMark = 'r'

/** The line of a lock: strictly first come, first served; readers without a writer between them hold together. */
export function lockLine(name: string, mode: LockMode): Line {
  return mode === 'read' ? readerLine(name) : writerLine(name)
}

export function modeOfKey(key: ByteString): LockMode {
  return key.startsWith(`${readerMark}-`, key.lastIndexOf('/') + 1) ? 'read' : 'write'
}

/** The parties that hold, and those that wait, both in the order of their coming. */
export function lockParties(kvs: readonly KeyValue[]): {
  readonly holders: readonly KeyValue[]
  readonly waiters: readonly KeyValue[]
} {
  const line = byCreation(kvs)
  const firstWriter = line.findIndex(({ key }) => modeOfKey(key) === 'write')
  const holding = firstWriter === -1 ? line.length : Math.max(1, firstWriter)
  return { holders: line.slice(0, holding), waiters: line.slice(holding) }
}

function writerLine(name: string): Line {
  const span = lockQueueRange(name)
  const { writers, readers } = spansOf(span)
  return {
    ...lineOf(name, span),
    ahead: [writers, readers],
    keyOf: (id) => span.key + id,
  }
}

function readerLine(name: string): Line {
  const span = lockQueueRange(name)
  const { writers, readers } = spansOf(span)
  return {
    ...lineOf(name, span),
    ahead: [writers],
    beside: readers,
    keyOf: (id) => `${span.key}${readerMark}-${id}`,
  }
}

function lineOf(name: string, span: KeySpan) {
  return { name, what: `lock "${name}"`, span, areManyServed: false, nearest: 2, standing: behind }
}

function spansOf({ key, end }: KeySpan): { readonly writers: KeySpan; readonly readers: KeySpan } {
  const middle = key + readerMark
  return { writers: { key, end: middle }, readers: { key: middle, end } }
}

/**
 * All who came before must leave, and can do nothing else. The one before the last is watched first, and then the last: so a party that is next knows it, and has the lock
 * with the notice of the release. That the own key is there then follows from the lease, which the queue looks at, unless somebody removes it by force, who is heard of as any
 * holder hears of it.
 */
function behind({ before, hasAllBefore, counts }: LineView): Standing {
  const watched = before.at(-2) ?? before.at(-1)
  if (watched === undefined) return { waitsFor: undefined, turnsAhead: 0, compare: [] }
  return {
    waitsFor: { key: watched.key, isOver: isRemoval, isLast: hasAllBefore && before.length === 1 },
    // Each writer takes a turn of its own.
    turnsAhead: hasAllBefore ? lockParties(before).waiters.length + 1 : Math.max(1, counts[0] ?? 0),
    compare: [],
  }
}
