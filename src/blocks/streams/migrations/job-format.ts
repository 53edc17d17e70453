// Stream jobs of release 0.1 have the first format. Today's code reads everything that they have stored, but their
// processes cannot read what it stores. So the two never run a job together.
import { putJson } from '../../../core/block/key-operations.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import type { JobRecord, JobView } from '../jobs/job-records.ts'

export function needsUpgrade({ isStopped, stages }: JobRecord): boolean {
  return isStopped !== true && stages.some(({ format }) => format === undefined)
}

// Marks the job's stages, so that processes of 0.1 are refused with `conflict`. Call it once those have left. Read
// the job again afterwards, since another process may have changed it first.
export async function upgradeJob(store: Store, view: JobView, call: CallOptions): Promise<void> {
  const { job, keys } = view
  const upgraded = { ...job, stages: job.stages.map((stage) => ({ ...stage, format: 2 })) }
  await store.txn({ compare: [view.unchanged(keys.job)], then: [putJson(keys.job, upgraded)] }, call)
}
