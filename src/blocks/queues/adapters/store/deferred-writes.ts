// The end of a job writes about ten keys. If the user's `atEnd` writes leave no room for them in the transaction,
// they are deferred: they commit inside the queue's head record, and a second transaction puts them in place.
import { textFromBytes } from '../../../../core/base/bytes.ts'
import { deleteKey, writtenAt } from '../../../../core/block/key-operations.ts'
import type { Operation } from '../../../../core/contracts/store.ts'
import type { QueueState } from '../../model/queue-state.ts'
import type { Head } from '../../model/records.ts'
import { type Effects, type KeyView, textOf } from './backend.ts'

/** With at most this many deferred writes, the second transaction always fits. */
const maxDeferred = 32

const put = (key: string, text: string): Operation => ({ op: 'put', key, value: Buffer.from(text) })
const sizeOf = (each: Operation): number => (each.op === 'put' ? each.value.length : 0)

/** Moves the `count` smallest writes of a queue into its head, if that many can wait. Returns the new effects. */
export function deferring(effects: Effects, count: number, queue: QueueState, view: KeyView): Effects {
  const { draft, head } = queue
  const { prefix } = draft
  // The head, fences (`held/`) and new jobs cannot wait, since others compare them. Notices to dependent jobs can.
  const canWait = ({ key }: Operation): boolean => {
    const name = key.startsWith(prefix) ? key.slice(prefix.length) : ''
    if (!draft.writes.has(name)) return /^after\/(due\/ended|awaited)\//.test(name)
    return name.startsWith('job/') ? view.get(key) !== undefined : !/^(head|held\/)/.test(name)
  }
  const later = effects.then
    .filter(canWait)
    .sort((a, b) => sizeOf(a) - sizeOf(b))
    .slice(0, count)
  if (later.length < count || count > maxDeferred) return effects
  const valueOf = (write: Operation) => (write.op === 'put' ? textFromBytes(write.value) : null)
  const deferred = Object.fromEntries(later.map((write) => [write.key.slice(prefix.length), valueOf(write)]))
  const putHead = put(`${prefix}head`, JSON.stringify({ ...head, deferred }))
  const then = effects.then
    .filter((write) => !later.includes(write))
    .map((write) => (write.key === putHead.key ? putHead : write))
  return { ...effects, then, defersIn: prefix }
}

/** Returns the second transaction. It is empty if another process has committed it. */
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
