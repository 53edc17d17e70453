// After a crash, nobody knows which of the worker's prefetched jobs had started, so each loses an attempt. But a job
// that never ran must not become a dead letter. So a worker that prefetches records the start of each job's last
// attempt. Its name ends in `recorderSuffix`, which tells other workers that it does.
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import { noteOf, noteText } from '../job-record.ts'
import type { JobUpdate } from '../queue-link.ts'
import { unchanged } from './claim.ts'

export const recorderSuffix = '-p'

export function recordedStart(job: StoredJob): JobUpdate {
  return { change: { ...unchanged(job), note: noteText({ ...noteOf(job), startedIn: job.delivery }) } }
}

/** Whether the handler may have started on this active job, which is in its last attempt. */
export function mayHaveStarted(job: StoredJob): boolean {
  return !job.worker.endsWith(recorderSuffix) || noteOf(job).startedIn === job.delivery
}
