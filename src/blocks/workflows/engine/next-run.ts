// Passes signals from an ending run to the next run of its id. A `signalWithStart` that a run has accepted but not
// read acts as if it had come just after that run's end. The end and that start are two commits, so a parent still gets
// the first result.
import {
  contentOf,
  type InboxEntry,
  type RunCommit,
  type RunHead,
  type RunStore,
} from '../storage/run-store.ts'
import { joined } from '../commits/ending.ts'
import { RunInbox, updatePrefix } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { startAfter } from '../commits/periods.ts'
import { withUnreadSignal } from '../model/unresolved.ts'
import type { Journal } from './journal.ts'
import { hasEnded, isFailure } from '../model/run-record.ts'
import { startingAt } from '../commits/run-start.ts'
import { fromFlatRun } from '../model/flat-run.ts'

/** Returns a commit that starts the run with its first signal, unless its id is running. */
export async function startWithSignal(
  runs: RunStore,
  { path, record }: RunHead,
  ended: RunHead | undefined,
  [id, entry]: InboxEntry,
): Promise<RunCommit> {
  const start: RunCommit =
    ended !== undefined
      ? await startAfter(runs, ended, record)
      : { expect: [{ is: 'not-open', path }], changes: [{ do: 'start', path, record, replacesEnded: true }] }
  return joined(start, {
    changes: [{ do: 'send', path, id, signal: { ...contentOf(entry), hasStarted: true } }],
  })
}

/**
 * Lists the signals that an ending run has not read as unresolved. From the first `signalWithStart` on, they stay for
 * the next run instead, and the result is true. `save` makes room when the next commit can remove no more.
 */
export async function settleUnreadSignals(
  { inbox, record, lifecycle }: Pick<Journal, 'inbox' | 'record' | 'lifecycle'>,
  save: () => Promise<void>,
): Promise<boolean> {
  const noteUnread = (name?: string): void =>
    lifecycle.note({ effects: { unresolved: withUnreadSignal(record, name) } })
  // The signal that has started this run must not start another.
  for (const [id, entry] of inbox) {
    if (entry.hasStarted !== true) continue
    noteUnread(entry.signal)
    inbox.take(id, entry)
  }
  // A cancellation may still overtake this end, and its rollback waits for these. The next run discards them.
  const childEnds = new Set(record.steps.map(({ child }) => child?.mail))
  const entries = [...inbox]
  const firstStart = isFailure(record) ? -1 : entries.findIndex(([, { start }]) => start !== undefined)
  const hasNextRun = firstStart !== -1
  for (const [index, [id, entry]] of entries.entries()) {
    // An update is not listed, since its sender gets an error.
    const isSignal = entry.signal?.startsWith(updatePrefix) === false
    if (isSignal && hasNextRun && index >= firstStart) continue
    if (isSignal) noteUnread(entry.signal)
    // Without a next run, the end clears the whole inbox.
    if (!hasNextRun || childEnds.has(id)) continue
    if (inbox.isFull) await save()
    inbox.take(id, entry)
  }
  return hasNextRun
}

/**
 * Starts the next run. Call it in the job that ended the last, so that a crash repeats it. A signal starts only one.
 */
export async function startNextRun(parts: RunParts, path: string): Promise<void> {
  const { runs, jobs, world } = parts
  const inbox = new RunInbox(parts, path)
  await inbox.read()
  for (const [id, signal] of inbox) {
    const { start } = signal
    if (start === undefined) continue
    const ended = await runs.head(path)
    if (ended !== undefined && !hasEnded(ended.record)) return
    const next = { path, record: startingAt(fromFlatRun(start), world.clock.wallMs()) }
    const commit = joined(await startWithSignal(runs, next, ended, [id, signal]), {
      expect: [{ is: 'inbox-unchanged', inbox: inbox.reader }],
      wake: { queue: start.queue, path, id: jobs.newId() },
    })
    if (await runs.commit(commit)) return
    // Usually another signal has started a run, which inherits the inbox.
    return (await runs.open(path)) === undefined ? await startNextRun(parts, path) : undefined
  }
}
