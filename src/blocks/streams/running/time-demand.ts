import { instancesOf, type JobView } from '../jobs/job-records.ts'

/** Whether a window, timer or held event of a stream job is waiting for silent sources to advance their time. */
export function isTimeNeeded(view: JobView, wallMs: number): boolean {
  return wallMs >= (view.neededFromMs ??= neededFromMs(view))
}

function neededFromMs(view: JobView): number {
  const checkpoints = instancesOf(view.job.stages).map((id) => view.checkpointOf(id))
  const dueMs = Math.min(...checkpoints.map((checkpoint) => checkpoint?.nextDueMs ?? 0))
  // Event time may be ahead of the wall clock.
  const isReached = checkpoints
    .flatMap((checkpoint) => checkpoint?.inputs ?? [])
    .some(({ watermarksMs, futureMs = 0 }) => Math.max(futureMs, ...watermarksMs) >= dueMs)
  return isReached ? 0 : dueMs
}
