// A `signalWithStart` that a run has accepted but not read acts as if it had come just after that run's end.
import {
  contentOf,
  type InboxEntry,
  type RunCommit,
  type RunHead,
  type RunStore,
} from '../storage/run-store.ts'
import { joined } from '../commits/ending.ts'
import { RunInbox } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { startAfter } from '../commits/periods.ts'
import { hasEnded } from '../model/run-record.ts'
import { startingAt } from '../commits/run-start.ts'

/** Stores the record with its first signal, unless its id is running. */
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

/** Call it in the job that ended the run, so that a crash in between repeats it. Each signal starts at most one run. */
export async function startNextRun(parts: RunParts, path: string): Promise<void> {
  const { runs, jobs, world } = parts
  const inbox = new RunInbox(parts, path)
  await inbox.read()
  for (const [id, signal] of inbox) {
    const { start } = signal
    if (start === undefined) continue
    const ended = await runs.head(path)
    if (ended !== undefined && !hasEnded(ended.record)) return
    const next = { path, record: startingAt(start, world.clock.wallMs()) }
    const commit = joined(await startWithSignal(runs, next, ended, [id, signal]), {
      expect: [{ is: 'inbox-unchanged', inbox: inbox.reader }],
      wake: { queue: start.queue, path, id: jobs.newId() },
    })
    if (await runs.commit(commit)) return
    // Usually another signal has started a run, which inherits the inbox.
    return (await runs.open(path)) === undefined ? await startNextRun(parts, path) : undefined
  }
}
