// Ends and reopens a run's live output stream together with the run (docs/design/agents.md#output-follows-its-run).
import {
  followRun,
  type FollowsRun,
  isOwnOutput,
  type RunOutput,
  type RunState,
  storeShown,
} from '../../../core/block/run-output.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { hasEnded, placeOf, type RunRecord } from '../model/run-record.ts'
import type { WorkflowForm } from '../commits/run-start.ts'
import { stateOf, type TaskJob, TaskOutput } from './task-output.ts'

type Task = (job: RunJob) => Promise<void>

const maxStoringMs = 1_000

/** Wraps a task so that the stream matches the run before and after it. `isFirst` knows a new run's first task. */
export function withOutput(
  parts: RunParts,
  output: ((id: string) => RunOutput) | undefined,
  task: Task,
  isFirst: (job: RunJob) => boolean,
): Task {
  if (output === undefined) return task
  const allowed = 'a function that returns a live stream, such as (id) => althing.bus.live(id)'
  if (typeof output !== 'function') throw invalidArgument('output', output, allowed)
  return async (job: TaskJob) => {
    const stream: RunOutput & Partial<FollowsRun> = output(placeOf(job.data).id)
    if (stream?.[followRun] === undefined) throw invalidArgument('output', stream, allowed)
    job.output = new TaskOutput(parts, job, stream as FollowsRun, isFirst(job))
    await job.output.around(() => task(job), isOwnOutput in output)
  }
}

export function outputNameOf(
  output: WorkflowForm['output'],
): ((path: string) => string | undefined) | undefined {
  return output && ((path) => (output(placeOf(path).id) as Partial<FollowsRun>).name)
}

/** Call it before a termination, so that the stream keeps the words that a page of this process has already got. */
export async function storeShownOutput(
  { world }: RunParts,
  output: WorkflowForm['output'],
  id: string,
): Promise<void> {
  const storing = (output?.(id) as Partial<FollowsRun> | undefined)?.[storeShown]?.()
  if (storing !== undefined) await settledWithin(world, storing, maxStoringMs)
}

/**
 * Ends the stream of an ended run ahead of its task. A fence keeps it from doing so after a resume.
 * Never rejects: the task does the same, also for a stream in another store.
 */
export async function endOutput(
  { runs }: RunParts,
  output: WorkflowForm['output'],
  path: string,
): Promise<void> {
  if (output === undefined) return
  try {
    const head = await runs.head(path)
    if (head === undefined || !hasEnded(head.record)) return
    const stream: RunOutput & Partial<FollowsRun> = output(placeOf(path).id)
    await runs.whileEnded(head, async (fence) =>
      stream[followRun]?.(async () => earlyStateOf(head.record), fence),
    )
  } catch {
    // If the failure lasts, the task reports it.
  }
}

/** Reopens the stream of a resumed or restarted run, ahead of its task. Never rejects: the task does the same. */
export async function reopenOutput(
  parts: RunParts,
  output: WorkflowForm['output'],
  path: string,
): Promise<void> {
  if (output === undefined) return
  try {
    const stream: RunOutput & Partial<FollowsRun> = output(placeOf(path).id)
    await stream[followRun]?.(async () => {
      const head = await parts.runs.head(path)
      return head === undefined || hasEnded(head.record) ? undefined : earlyStateOf(head.record)
    })
  } catch {
    // If the failure lasts, the task reports it.
  }
  // The run may have ended again before that write, and found nothing to change.
  await endOutput(parts, output, path)
}

/** Only a task moves the stream to other leases. */
const earlyStateOf = (record: RunRecord): RunState => ({ ...stateOf(record), keepMs: undefined })
