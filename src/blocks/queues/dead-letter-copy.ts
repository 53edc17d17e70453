// A new job may take the id of a dead letter. The letter then moves to an id of its own, in the same commit.
import type { JobToAdd, StoredJob } from '../../core/contracts/job-store.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { hasEnded } from './job-end.ts'
import { dataTextIn, headerIn, jobBody } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

/** A longer id leaves no room for the version. `staged-jobs.ts` has the same rule in SQL. */
export const maxKeptIdChars = 230

/** The dead letter that `job` is, if any, under its new id. */
export function deadLetterCopy(job: StoredJob | undefined): JobToAdd[] {
  if (job?.state !== 'dead') return []
  const { id, version, state, key, priority, attempts, atMs, note } = job
  const body = jobBody({ formerId: id, ...headerIn(job.body) }, dataTextIn(job.body))
  return [
    {
      id: `${id.length > maxKeptIdChars ? '' : id}~${version}`,
      state,
      key,
      priority,
      attempts,
      atMs,
      note,
      body,
    },
  ]
}

/** What an atomic step adds for a job whose id an ended job may have. */
export async function replacing(
  link: QueueLink,
  job: JobToAdd & { readonly id: string },
  call: CallOptions,
): Promise<JobToAdd[]> {
  const earlier = await link.get(job.id, call)
  return [{ ...job, replacesEnded: earlier !== undefined && hasEnded(earlier) }, ...deadLetterCopy(earlier)]
}
