// Turns runs from the tables into keys, for a migration to another store. `take-out.ts` does the reverse.
import { putJson } from '../../../../core/block/key-operations.ts'
import type { Operation } from '../../../../core/contracts/store.ts'
import { hasEnded } from '../../model/run-record.ts'
import type { InboxEntry } from '../../storage/run-store.ts'
import type { StoredReceipt, WholeRun } from '../../storage/run-tables.ts'
import { needsAttachment, putAttached, putSignal } from './key-inbox.ts'
import { expireHistory, unwrittenRun } from './paged-run.ts'
import {
  endedRuns,
  keptSignalsOf,
  keys,
  lateCancelOf,
  lateSignalsOf,
  receipts,
  updateReplies,
} from './run-keys.ts'
import { entriesOf, relist } from './run-lists.ts'
import { reindex } from './state-index.ts'
import { encodeRecord } from './stored-record.ts'
import { reasonTexts } from '../../model/run-status.ts'

/** Signals are ordered by their revisions, so each list of writes must commit after the one before. */
export function putRun(whole: WholeRun): Operation[][] {
  const { run, cancel, inbox, named, kept, late, wasCancelledLate } = whole
  const { path, record } = run
  const putEntry = ([id, signal]: InboxEntry): Operation[] =>
    needsAttachment(signal) ? putAttached(path, id, signal) : putSignal(path, id, signal)
  return [
    [
      ...putRecord(whole),
      ...reindex(path, [], record),
      ...relist([], entriesOf(run)),
      ...(cancel === undefined ? [] : [putJson(keys.cancels + path, reasonTexts[cancel])]),
      ...(named.size === 0 ? [] : [putJson(keys.signals + path, [...named])]),
      ...(wasCancelledLate ? [putJson(lateCancelOf(record), {})] : []),
    ],
    ...inbox.map(putEntry),
    ...kept.map(([id, signal]) => [putJson(keptSignalsOf(record).key + id, signal)]),
    ...late.map((signal) => [putJson(lateSignalsOf(record).key + signal.id, signal)]),
  ]
}

export function putReceipt({ isReply, id, untilMs, body }: StoredReceipt): Operation[] {
  return (isReply ? updateReplies : receipts).put(id, JSON.parse(body) as object, untilMs)
}

function putRecord({ run: { path, record }, untilMs = 0 }: WholeRun): Operation[] {
  const run = unwrittenRun(path, record)
  const result = record.status.result && run.stored(record.status.result)
  const head = run.head()
  // Only a record with `pages` has its history range, and so its kept signals, deleted with it.
  if (record.status.hasKeptSignals) head.extra = { pages: 0, ...head.extra }
  const value = { ...encodeRecord(head), result }
  if (!hasEnded(record)) return [...run.unwritten, putJson(keys.open + path, value)]
  return [...run.unwritten, ...endedRuns.put(path, value, untilMs), ...expireHistory(head, untilMs)]
}
