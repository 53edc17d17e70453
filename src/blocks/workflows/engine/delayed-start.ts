// Releases a run that was started with a delay. It is stored at once, with a timer, and gets its first job when that
// fires. So its `timeout` counts from its due time, and only then does it wait for a turn of its key.
import type { RunJob } from '../storage/run-jobs.ts'
import { ifUnchanged, type RunHead } from '../storage/run-store.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { lostSteps, queuedJob, runNumberOf, type RunUpdate, updated } from '../model/run-record.ts'
import { firstWake, timerFor } from '../commits/run-start.ts'

/** Handles any job of a delayed run. Resolves with false if the run has changed meanwhile, and must be read again. */
export async function releaseIfDue(
  { runs, jobs, world }: RunParts,
  job: RunJob,
  head: RunHead,
): Promise<boolean> {
  const { path, record } = head
  const { dueMs = 0, timeoutMs } = record.timing
  const isDue = world.clock.wallMs() >= dueMs
  if (!isDue && job.id !== record.dispatch.timer) return true
  const run = await runs.load(head)
  if (run === undefined) throw lostSteps(path)
  // The queue's clock may be ahead of this one, so a timer that fires early is set again.
  const fields: RunUpdate = isDue
    ? {
        timing: { dueMs: undefined, deadlineMs: timeoutMs && dueMs + timeoutMs },
        dispatch: { timer: undefined, timerMs: undefined, job: record.dispatch.turn && queuedJob },
        identity: { period: { number: runNumberOf(record), atMs: dueMs } },
      }
    : { dispatch: timerFor(world, dueMs) }
  return await runs.commit({
    ...ifUnchanged(run, { do: 'save', run, fields }),
    wake: { ...firstWake({ jobs, world }, path, updated(record, fields)), isNewWork: false },
  })
}
