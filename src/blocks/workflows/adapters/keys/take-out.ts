// Moves runs from the keys to tables. Once the store's level is raised, nobody writes these keys any more.
import { prefixRange, textFromBytes } from '../../../../core/base/bytes.ts'
import { digestOf } from '../../../../core/block/digest.ts'
import { deleteKey, recordIn, writtenAt } from '../../../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../../../core/block/range-pages.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import { awaitsRepair, hasEnded } from '../../model/run-record.ts'
import type { RunHead } from '../../storage/run-store.ts'
import type { MovedRun } from '../../storage/run-tables.ts'
import { deleteInbox } from './key-inbox.ts'
import type { KeyRunStore } from './key-run-store.ts'
import { deleteHistory, type KeyedHead, type PagedRun } from './paged-run.ts'
import { keptSignalsOf, keys, transactionsPrefix } from './run-keys.ts'

export const isKeyed = (run: RunHead): run is KeyedHead => 'kv' in run

/** The stamp (row version) that this record gets in the tables. A task with the run in memory computes the same. */
export function stampOf({ kv }: KeyedHead): number {
  return Number.parseInt(digestOf(textFromBytes(kv.value)).slice(0, 13), 16)
}

/** Reads a run for its move. Returns `undefined` if the keys lack it. If another mover interferes, `compare` fails. */
export async function takeOut(store: Store, runs: KeyRunStore, path: string): Promise<MovedRun | undefined> {
  const run = (await runs.read(path)) as PagedRun | undefined
  if (run === undefined) return undefined
  const { record, kv } = run
  const reader = runs.inbox(path)
  const mayHaveLateRequests = awaitsRepair(record)
  const keptRange = keptSignalsOf(record)
  const [inbox, cancel, kept, late, wasCancelledLate] = await Promise.all([
    reader.read(0, () => false),
    runs.cancellation(path),
    record.status.hasKeptSignals && readWholeRange(store, keptRange),
    mayHaveLateRequests ? runs.lateSignals(run) : [],
    mayHaveLateRequests && runs.wasCancelledLate(run),
  ])
  const deletes = [deleteKey(kv.key)]
  if (cancel !== undefined) deletes.push(deleteKey(keys.cancels + path))
  if (reader.exists) deletes.push(...deleteInbox(path))
  return {
    ...{ run, stamp: stampOf(run), cancel, late, wasCancelledLate, named: reader.named },
    untilMs: hasEnded(record)
      ? Number(record.extra?.until ?? (record.status.endMs ?? 0) + record.retention.keepMs)
      : undefined,
    inbox: inbox.map(([id, signal]) => [id, { ...signal, attachment: undefined }]),
    kept: byCreation(kept?.kvs ?? []).map((kv) => [kv.key.slice(keptRange.key.length), recordIn(kv)]),
    compare: [writtenAt(kv.key, kv.modRevision ?? 0)],
    then: [...deletes, ...deleteHistory(record)],
  }
}

/** The prefixes of indexes and orphaned keys. Receipts and replies stay until they expire. */
const leftovers = [
  ...[keys.index, keys.history, keys.mail, keys.mailboxes, keys.attachments, keys.signals, keys.cancels],
  ...['by/', 'expiry/', 'history-expiry/'].map((name) => transactionsPrefix + name),
]

/** Call it once every run has moved. It deletes in small transactions, since each holds the store's lock. */
export async function deleteLeftovers(store: Store): Promise<void> {
  for (const range of leftovers.map(prefixRange))
    for (;;) {
      const last = (await store.range({ ...range, limit: 500, keysOnly: true, skipCount: true })).kvs.at(-1)
      if (last === undefined) break
      await store.txn({ then: [{ op: 'delete', key: range.key, end: `${last.key}\0` }] })
    }
}
