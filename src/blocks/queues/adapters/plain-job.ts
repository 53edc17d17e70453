import type { JobToAdd } from '../../../core/contracts/job-store.ts'

/** A waiting job with nothing but an id and a body. Servers have a shorter path for it. */
export function isPlainJob(job: JobToAdd): boolean {
  for (const field in job)
    if (field !== 'id' && field !== 'body' && field !== 'state' && job[field as keyof JobToAdd] !== undefined)
      return false
  return job.id !== undefined && (job.state ?? 'waiting') === 'waiting'
}
