// The store limits the writes in one transaction, and the end of a job needs about ten. If the user's `atEnd` writes
// leave no room for those, some are deferred. They commit as JSON inside the queue's `head`, the key with its counts
// that every change writes. A second transaction then puts them in place. Until it does, the queue reads them there.
import { textFromBytes } from '../../../../core/base/bytes.ts'
import { deleteKey, writtenAt } from '../../../../core/block/key-operations.ts'
import type { Operation } from '../../../../core/contracts/store.ts'
import type { QueueState } from '../../model/queue-state.ts'
import type { Head } from '../../model/records.ts'
import { type Effects, type KeyView, textOf } from './backend.ts'

/** With at most this many deferred writes, the second transaction always fits. */
const maxDeferred = 32

const put = (key: string, text: string): Operation => ({ op: 'put', key, value: Buffer.from(text) })
const sizeOf = (write: Operation): number => (write.op === 'put' ? write.value.length : 0)

/**
 * Shortens a transaction, whose writes are `effects.then`, by moving its `count` smallest deferrable writes into the
 * head. If it cannot defer that many, it returns the transaction unchanged. `view` reads the keys as they are stored.
 */
export function deferring(effects: Effects, count: number, queue: QueueState, view: KeyView): Effects {
  const { prefix, writes: queueWrites } = queue.draft
  // A key that other transactions compare must be written at once. `name` is the key without the queue's prefix.
  const canDefer = ({ key }: Operation): boolean => {
    const name = key.startsWith(prefix) ? key.slice(prefix.length) : ''
    // Of the writes that the queue's model did not make, only the notices to a job's dependents can wait.
    if (!queueWrites.has(name))
      return name.startsWith('after/due/ended/') || name.startsWith('after/awaited/')
    // The record `job/ID` can wait unless the job is new. `held/ID` is the fence of an active job.
    if (name.startsWith('job/')) return view.get(key) !== undefined
    return !name.startsWith('head') && !name.startsWith('held/')
  }
  const moved = effects.then
    .filter(canDefer)
    .sort((a, b) => sizeOf(a) - sizeOf(b))
    .slice(0, count)
  if (moved.length < count || count > maxDeferred) return effects
  const textOrNull = (write: Operation) => (write.op === 'put' ? textFromBytes(write.value) : null)
  const deferred = Object.fromEntries(
    moved.map((write) => [write.key.slice(prefix.length), textOrNull(write)]),
  )
  const putHead = put(`${prefix}head`, JSON.stringify({ ...queue.head, deferred }))
  const then = effects.then
    .filter((write) => !moved.includes(write))
    .map((write) => (write.key === putHead.key ? putHead : write))
  // `defersIn` tells the caller which queue needs the second transaction.
  return { ...effects, then, defersIn: prefix }
}

/** Returns the second transaction, which applies the head's deferred writes. It is empty if there are none left. */
export function deferredWrites(view: KeyView, prefix: string): Effects {
  const stored = view.get(`${prefix}head`)
  const { deferred, ...head } = JSON.parse(stored === undefined ? '{}' : textOf(stored)) as Head
  if (stored === undefined || deferred === undefined) return { compare: [], then: [] }
  const writes = Object.entries(deferred).map(([name, text]) =>
    text === null ? deleteKey(prefix + name) : put(prefix + name, text),
  )
  return {
    compare: [writtenAt(stored.key, stored.modRevision)],
    then: [put(stored.key, JSON.stringify(head)), ...writes],
  }
}
