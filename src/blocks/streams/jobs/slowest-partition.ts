import type { SlowestPartition } from '../stream-types.ts'
import { instancesOf, type JobView, type StageRecord } from './job-records.ts'

interface SourcePartition {
  readonly topic: string
  readonly partition: number
  /** 0 before the first event. */
  readonly watermarkMs: number
}

// Finds, by stage name, the source partition that holds back each stage's watermark. That watermark is at most the
// lowest of all partitions that feed the stage, directly or through earlier stages.
export function slowestPartitions(view: JobView): Map<string, SlowestPartition | undefined> {
  const feeding = new Map<string, readonly SourcePartition[]>()
  for (const stage of view.job.stages) {
    const all = stage.inputs.flatMap((from, i) =>
      'topic' in from ? unfinishedPartitions(view, stage, from.topic, i) : (feeding.get(from.stage) ?? []),
    )
    feeding.set(stage.name, [...new Set(all)])
  }
  return new Map([...feeding].map(([name, all]) => [name, slowestOf(all)]))
}

function unfinishedPartitions(
  view: JobView,
  stage: StageRecord,
  topic: string,
  input: number,
): SourcePartition[] {
  const ends = view.job.ends?.find(([name]) => name === topic)?.[1]
  return instancesOf([stage]).flatMap((id) => {
    const { offset = 0, watermarksMs = [] } = view.checkpointOf(id)?.inputs[input] ?? {}
    if (offset >= (ends?.[id.partition] ?? Infinity)) return []
    return { topic, partition: id.partition, watermarkMs: watermarksMs[0] ?? 0 }
  })
}

function slowestOf(all: readonly SourcePartition[]): SlowestPartition | undefined {
  const sorted = all.toSorted((a, b) => a.watermarkMs - b.watermarkMs)
  const slowest = sorted[0]
  const fastest = sorted.at(-1)
  if (slowest === undefined || fastest === undefined || slowest.watermarkMs === fastest.watermarkMs)
    return undefined
  const { topic, partition, watermarkMs } = slowest
  return { topic, partition, behindMs: watermarkMs === 0 ? undefined : fastest.watermarkMs - watermarkMs }
}
