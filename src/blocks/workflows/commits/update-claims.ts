// Either a run takes an update, or its caller withdraws it. Each first writes a receipt that excludes the other's
// (docs/design/workflow-engine.md#a-failed-update-has-no-effect). A condition on the run itself would stop its running
// steps.
import { digestOf } from '../../../core/block/digest.ts'
import type { InboxEntry, RunChange, RunCommit, RunHead } from '../storage/run-store.ts'

const claimedId = (id: string): string => digestOf([id, 'claimed'])
const withdrawnId = (id: string): string => digestOf([id, 'withdrawn'])

/** How long past its caller's deadline a worker may take an update. This only allows for clocks that differ. */
export const updateGraceMs = 10_000
/** Receipts outlast the reply, and the time in which a worker may take the update. */
const spareMs = 60_000

/** An update in an inbox, which may be withdrawn. */
export interface QueuedUpdate {
  readonly run: RunHead
  readonly entry: InboxEntry
  readonly id: string
}

function keptUntilMs({ run, entry }: QueuedUpdate, nowMs: number): number {
  return Math.max(nowMs + run.record.retention.keepMs, entry[1].untilMs ?? 0)
}

/** The commit by which a worker claims an update, unless it was withdrawn. Idempotent. */
export function claimOf(update: QueuedUpdate, nowMs: number): RunCommit {
  return {
    expect: [{ is: 'no-receipt', id: withdrawnId(update.id) }],
    changes: [{ do: 'receipt', id: claimedId(update.id), untilMs: keptUntilMs(update, nowMs) + spareMs }],
  }
}

/** The commit by which a caller withdraws its update, unless a worker has claimed it. Idempotent. */
export function withdrawalOf(update: QueuedUpdate, nowMs: number): RunCommit {
  const { run, entry, id } = update
  const untilMs = keptUntilMs(update, nowMs)
  return {
    expect: [{ is: 'no-receipt', id: claimedId(id) }],
    changes: [
      { do: 'take', path: run.path, id: entry[0], signal: entry[1] },
      { do: 'receipt', id: withdrawnId(id), untilMs: untilMs + spareMs },
      ...redirect(id, digestOf([id]), untilMs),
    ],
  }
}

/** The changes that send repeats of a withdrawn update on to the id `next`. */
export function redirect(id: string, next: string, untilMs: number): RunChange[] {
  return [
    { do: 'receipt', id, untilMs: untilMs + spareMs },
    { do: 'reply', id, reply: { next }, untilMs },
  ]
}
