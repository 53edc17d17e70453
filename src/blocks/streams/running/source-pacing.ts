// Paces the sources of a stream job by the checkpoints of all its instances.
import type { InstanceId, JobView } from '../jobs/job-records.ts'

/** Whether a window, timer or held event of a stream job is waiting for silent sources to advance their time. */
export function isTimeNeeded(view: JobView, wallMs: number): boolean {
  return wallMs >= (view.neededFromMs ??= neededFromMs(view))
}

function neededFromMs(view: JobView): number {
  const checkpoints = view.instances.map((id) => view.checkpointOf(id))
  const dueMs = Math.min(...checkpoints.map((checkpoint) => checkpoint?.nextDueMs ?? 0))
  // Event time may be ahead of the wall clock.
  const isReached = checkpoints
    .flatMap((checkpoint) => checkpoint?.inputs ?? [])
    .some(({ watermarksMs, futureMs = 0 }) => Math.max(futureMs, ...watermarksMs) >= dueMs)
  return isReached ? 0 : dueMs
}

/** While an instance holds back more events than this, only the partitions that are furthest behind are read. */
const maxHeld = 100_000

// Whether a source partition of a stream job should pause, because its events would only be held until the others
// catch up. This goes by checkpoints alone, so the slowest partition never waits.
export function isAheadOfOthers(view: JobView, id: InstanceId, input: number): boolean {
  view.slowestMs ??= slowestMs(view)
  const watermarkMs = view.checkpointOf(id)?.inputs[input]?.watermarksMs[0] ?? 0
  return Math.min(watermarkMs, readMs(view, id, input)) > view.slowestMs
}

/** The event time up to which a source partition has been read: the first field of its saved progress. */
function readMs(view: JobView, id: InstanceId, input: number): number {
  return view.checkpointOf(id)?.inputs[input]?.progressMs?.[0]?.[0] ?? 0
}

function slowestMs(view: JobView): number {
  if (view.instances.every((id) => (view.checkpointOf(id)?.held ?? 0) <= maxHeld)) return Infinity
  const ofSources = (id: InstanceId) =>
    id.stage.inputs.flatMap((from, i) => ('topic' in from ? [readMs(view, id, i)] : []))
  return Math.min(...view.instances.flatMap(ofSources))
}
