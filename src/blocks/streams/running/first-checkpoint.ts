import { withClosing } from '../../../core/base/ending-with.ts'
import type { Log } from '../../../core/contracts/log.ts'
import { offsetOf } from '../../topics/positions.ts'
import { type JobParts, storageOf } from '../jobs/job-parts.ts'
import type { Checkpoint, InputCheckpoint, InstanceId, JobRecord } from '../jobs/job-records.ts'
import type { Stage } from '../jobs/plan.ts'
import { savedInstance } from '../jobs/savepoints.ts'
import type { RunInfo } from '../state/run-format.ts'
import { copyRun } from '../state/run-stack.ts'
import type { StateStorage } from '../state/state-storage.ts'
import { timedKey } from '../state/state-keys.ts'

export interface Beginning extends JobParts {
  readonly log: Log
  readonly job: JobRecord
  readonly stage: Stage
  readonly id: InstanceId
  readonly storage: StateStorage
  readonly token: number
}

/** The checkpoint of an instance that has never committed: a copy of its part of the job's savepoint, or else empty. */
export async function firstCheckpoint(parts: Beginning): Promise<Checkpoint> {
  const { job, stage, id, storage, token, log } = parts
  const saved = job.savepoint === undefined ? undefined : await savedInstance(parts, job.savepoint, id)
  const inputs = await Promise.all(
    id.stage.inputs.map(async (from, i): Promise<InputCheckpoint> => {
      if ('stage' in from) {
        const senders = job.stages.find(({ name }) => name === from.stage)?.partitions ?? 0
        const zeros = Array<number>(senders).fill(0)
        return { offset: 0, watermarksMs: zeros, receivedBytes: zeros }
      }
      const source = { topic: from.topic, partition: id.partition }
      const { from: position = 'start', preload = false } = stage.inputs[i]?.source.settings ?? {}
      return (
        saved?.checkpoint.inputs[i] ?? {
          offset: await offsetOf(log, source, position, {}),
          watermarksMs: [0],
          receivedBytes: [],
          loadUntil: preload ? await offsetOf(log, source, 'end', {}) : undefined,
        }
      )
    }),
  )
  const runs: RunInfo[] = []
  if (saved !== undefined)
    await withClosing(storageOf(parts, saved.savepoint, id), async (from) => {
      for (const run of saved.checkpoint.runs)
        runs.push(await copyRun(from, run, storage, `${token}-saved${runs.length}`))
    })
  const empty = { watermarkMs: 0, latestMs: 0, frontier: timedKey(0, ''), firstFormatUntilMs: -1 }
  const metrics = { eventsIn: 0, eventsOut: 0, eventsLate: 0, eventsPerSecond: 0, busy: 0, atMs: 0 }
  const base = saved?.checkpoint ?? empty
  return { ...base, inputs, runs, sentBytes: {}, figures: metrics, transaction: undefined }
}
