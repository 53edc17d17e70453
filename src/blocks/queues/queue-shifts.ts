// The queue upkeep of a serverless worker, which runs only during a call of `work()` and so has no watches or timers.
import { nameOfSegment } from '../../core/block/names.ts'
import type { QueueStatus, StoredJob } from '../../core/contracts/job-store.ts'
import { maxOverruns, neverFits, type Shifts } from '../../core/contracts/shifts.ts'
import { unclaimed } from './claims/claim.ts'
import { emptyInbox } from './inbox.ts'
import { JobDependencies } from './job-dependencies.ts'
import { death, resumedPriority } from './job-end.ts'
import { noteOf, noteText } from './job-record.ts'
import { isOfWorkflow } from './queue-keys.ts'
import type { JobUpdate, QueueLink } from './queue-link.ts'
import { addDueRepeats } from './repeats.ts'

/** A cut-off counts this much if the job started late in the call, so that even such a job cannot loop for ever. */
const partialOverrun = 1 / 8

/** Adds the jobs that are due but not yet in the queue. Resolves with the milliseconds until the next repeat. */
export async function addDueJobs(link: QueueLink, status: QueueStatus, signal: AbortSignal): Promise<number> {
  const [repeatMs] = await Promise.all([addDueRepeats(link, { signal }), emptyInbox(link, { signal })])
  if (status.counts.blocked > 0) await new JobDependencies(link).resolve(signal)
  return repeatMs
}

/** Requeues a job that the deadline has cut off, using no attempt. One that never fits becomes a dead letter. */
export function handedOver(link: QueueLink, job: StoredJob, hadWholeCall: boolean): JobUpdate {
  // A workflow counts the overruns of each step itself.
  if (isOfWorkflow(link.keys.name)) return { change: { ...unclaimed(job), ...resumedPriority(link) } }
  const note = noteOf(job)
  const overruns = (note.overruns ?? 0) + (hadWholeCall ? 1 : partialOverrun)
  if (overruns < maxOverruns)
    return { change: { ...unclaimed(job), ifVersion: job.version, note: noteText({ ...note, overruns }) } }
  const message = neverFits(`the job '${nameOfSegment(job.id)}'`, link.world.shifts as Shifts)
  return death(link, job, { reason: 'timeout', message, worker: job.worker })
}
