// Ends and reopens a run's live output stream together with the run (docs/decisions/0148-output-follows-its-run.md).
import { followRun, type FollowsRun, type RunOutput, type RunState } from '../../../core/block/run-output.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { hasEnded, placeOf, runOutcome, type RunRecord } from '../model/run-record.ts'
import type { WorkflowForm } from '../commits/run-start.ts'

type Task = (job: RunJob) => Promise<void>

/** Wraps a task so that the stream matches the run before and after it. A crash repeats the job, and so this too. */
export function withOutput(
  { runs }: RunParts,
  output: ((id: string) => RunOutput) | undefined,
  task: Task,
): Task {
  if (output === undefined) return task
  const allowed = 'a function that returns a live stream, such as (id) => althing.bus.live(id)'
  if (typeof output !== 'function') throw invalidArgument('output', output, allowed)
  const match = async (path: string): Promise<void> => {
    const stream: RunOutput & Partial<FollowsRun> = output(placeOf(path).id)
    if (stream?.[followRun] === undefined) throw invalidArgument('output', stream, allowed)
    await stream[followRun](async () => {
      const { record } = (await runs.head(path)) ?? {}
      return record && { ...stateOf(record), keepMs: record.retention.keepMs }
    })
  }
  return async (job) => {
    await match(job.data)
    await task(job)
    await match(job.data)
  }
}

export function outputNameOf(
  output: WorkflowForm['output'],
): ((path: string) => string | undefined) | undefined {
  return output && ((path) => (output(placeOf(path).id) as Partial<FollowsRun>).name)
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
    await runs.whileEnded(head, async (fence) => stream[followRun]?.(async () => stateOf(head.record), fence))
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
      return head === undefined || hasEnded(head.record) ? undefined : stateOf(head.record)
    })
  } catch {
    // If the failure lasts, the task reports it.
  }
  // The run may have ended again before that write, and found nothing to change.
  await endOutput(parts, output, path)
}

function stateOf(record: RunRecord): RunState {
  // Browsers get this text, so it names only the state.
  const error = hasEnded(record) && record.status.state !== 'completed' ? runOutcome(record).state : undefined
  return { startedMs: record.timing.startMs, hasEnded: hasEnded(record), error }
}
