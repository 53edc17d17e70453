// A `signalWithStart` that a run has accepted but not read acts as if it had come just after that run's end.
import type { RunCommit, StoredSignal } from '../storage/run-store.ts'
import { joined } from '../commits/ending.ts'
import { RunInbox } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import type { RunRecord } from '../model/run-record.ts'
import { startingAt } from '../commits/run-start.ts'

/** Stores the record with its first signal, unless its id is running. */
export function startWithSignal(
  path: string,
  record: RunRecord,
  id: string,
  { signal, value }: StoredSignal,
): RunCommit {
  return {
    expect: [{ is: 'not-open', path }],
    changes: [
      { do: 'start', path, record, replacesEnded: true },
      { do: 'send', path, id, signal: { signal, value, hasStarted: true } },
    ],
  }
}

/** Call it in the job that ended the run, so that a crash in between repeats it. Each signal starts at most one run. */
export async function startNextRun(parts: RunParts, path: string): Promise<void> {
  const { runs, jobs, world } = parts
  const inbox = new RunInbox(parts, path)
  await inbox.read()
  for (const [id, signal] of inbox) {
    const { start } = signal
    if (start === undefined) continue
    const commit = joined(startWithSignal(path, startingAt(start, world.clock.wallMs()), id, signal), {
      expect: [{ is: 'inbox-unchanged', inbox: inbox.reader }],
      wake: { queue: start.queue, path, id: jobs.newId() },
    })
    if (await runs.commit(commit)) return
    // Usually another signal has started a run, which inherits the inbox.
    return (await runs.open(path)) === undefined ? await startNextRun(parts, path) : undefined
  }
}
