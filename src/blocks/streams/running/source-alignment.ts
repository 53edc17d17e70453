import { type InstanceId, instancesOf, type JobView } from '../jobs/job-records.ts'

/** While an instance holds back more events than this, only the partitions that are furthest behind are read. */
const maxHeld = 100_000

// Whether a source partition of a stream job should pause, because its events would only be held until the others
// catch up. This goes by checkpoints alone, so the slowest partition never waits.
export function isAheadOfOthers(view: JobView, id: InstanceId, input: number): boolean {
  view.slowestMs ??= slowestMs(view)
  const { watermarksMs: [watermarkMs = 0] = [], progressMs: [[readMs = 0] = []] = [] } =
    view.checkpointOf(id)?.inputs[input] ?? {}
  return Math.min(watermarkMs, readMs) > view.slowestMs
}

function slowestMs(view: JobView): number {
  const ids = instancesOf(view.job.stages)
  if (ids.every((id) => (view.checkpointOf(id)?.held ?? 0) <= maxHeld)) return Number.POSITIVE_INFINITY
  const readMs = (id: InstanceId, input: number): number =>
    view.checkpointOf(id)?.inputs[input]?.progressMs?.[0]?.[0] ?? 0
  return Math.min(
    ...ids.flatMap((id) => id.stage.inputs.flatMap((from, i) => ('topic' in from ? [readMs(id, i)] : []))),
  )
}
