import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import { limitsOf, type Store, type WriteOptions } from '../../core/contracts/store.ts'
import { deleteKey, isAbsent } from '../../core/block/key-operations.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import { type DoneHeader, headerOf, type JobHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'
import { queueSettings } from './queue-settings.ts'

/**
 * A cancelled job leaves a record as large as a small job. The dispatcher keeps only the newest records.
 * This does the same for a queue without workers, so that a purge frees room.
 */
export async function trimCancelled(
  store: Store,
  keys: QueueKeys,
  nowMs: number,
  options: WriteOptions,
): Promise<void> {
  const call = { signal: options.signal }
  if ((await store.range({ key: keys.dispatcher }, call)).count > 0) return
  const cancelled: { readonly key: string; readonly modRevision: number }[] = []
  for await (const { key, value, modRevision } of keysIn(store, keys.range('done'), call)) {
    const { status, uniqueUntilMs = 0 } = headerOf<DoneHeader>(value)
    if (status === 'cancelled' && uniqueUntilMs <= nowMs) cancelled.push({ key, modRevision })
  }
  cancelled.sort((a, b) => b.modRevision - a.modRevision)
  const old = new Set(cancelled.slice(queueSettings().results.most).map(({ key }) => key))
  if (old.size === 0) return
  // Without its record, a job that others wait for would count as completed.
  for await (const { value } of keysIn(store, keys.range('jobs'), call))
    for (const id of headerOf<JobHeader>(value).after ?? []) old.delete(keys.of('done', id))
  const deletes = [...old].map(deleteKey)
  const step = Math.floor(limitsOf(store.capabilities).txnOperationsMax / 2)
  for (let at = 0; at < deletes.length; at += step) {
    const request = { compare: [isAbsent(keys.dispatcher)], then: deletes.slice(at, at + step) }
    if (!(await writeTxn(store, request, options)).succeeded) return
  }
}
