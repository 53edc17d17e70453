// A new job may take the id of a dead letter. The dead letter then moves to the id `ID~VERSION`, in the same commit.
import type { JobToAdd, StoredJob } from '../../core/contracts/job-store.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { hasEnded } from './job-end.ts'
import { dataTextIn, headerIn, jobBody } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

/** A longer id leaves no room for the version, and is left out. `staged-jobs.ts` has the same rule in SQL. */
export const maxKeptIdChars = 230

/** If `job` is a dead letter, returns a copy of it under its new id. */
export function deadLetterCopy(job: StoredJob | undefined): JobToAdd[] {
  if (job?.state !== 'dead') return []
  const { id, version, state, key, priority, attempts, atMs, note } = job
  const body = jobBody({ formerId: id, ...headerIn(job.body) }, dataTextIn(job.body))
  const newId = `${id.length > maxKeptIdChars ? '' : id}~${version}`
  return [{ id: newId, state, key, priority, attempts, atMs, note, body }]
}

/** Returns the jobs that an atomic step must add, so that `job` replaces a finished job with the same id. */
export async function replacing(
  link: QueueLink,
  job: JobToAdd & { readonly id: string },
  call: CallOptions,
): Promise<JobToAdd[]> {
  const earlier = await link.get(job.id, call)
  return [{ ...job, replacesEnded: earlier !== undefined && hasEnded(earlier) }, ...deadLetterCopy(earlier)]
}
