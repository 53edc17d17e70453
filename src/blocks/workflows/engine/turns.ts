// With `perKey`, a run must hold a turn of its key to make progress, and a queue of turns gives those out. With
// `perKey.exclude`, a run gives up its turn in the commit that ends a task, and queues again before it continues
// (docs/design/workflow-engine.md#runs-with-a-key-take-turns).
import { maxPriority } from '../../../core/messages/message.ts'
import { ifUnchanged, type RunHead } from '../storage/run-store.ts'
import { type RunJob, signalOfJob, turnQueueOf } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import {
  deadlineOf,
  lostSteps,
  periodStartOf,
  queuedJob,
  type RunRecord,
  type StepRecord,
  updated,
} from '../model/run-record.ts'
import { newTurn } from '../commits/run-start.ts'
import { parkedReason } from '../model/parked-work.ts'

export const uncountedStates = ['waiting', 'children', 'parked'] as const
export type UncountedState = (typeof uncountedStates)[number]

/** The value of `turn.job` in a run that has given up its turn. The job that held the turn then ends. */
const noTurn = 'none'

/** Begins the id of a job that only checks whether a queued run still needs its turn. */
export const turnCheckPrefix = 'check-'

const turnChecks = { minMs: 30_000, maxMs: 3_600_000 }

/** The run's `turn` after a task. A step that waits for its next attempt keeps the turn. */
export function turnAfterTask(
  record: RunRecord,
  exclude: readonly UncountedState[] = [],
): RunRecord['dispatch']['turn'] {
  const { turn } = record.dispatch
  if (turn === undefined || exclude.length === 0) return turn
  const has = (kind: StepRecord['kind']): boolean =>
    record.steps.some((step) => step.kind === kind && step.state === 'open')
  const isWaiting = record.status.state === 'running' && !has('step')
  const isLeftOut =
    parkedReason(record) === undefined
      ? isWaiting && exclude.includes(has('child') ? 'children' : 'waiting')
      : exclude.includes('parked')
  return isLeftOut ? { key: turn.key, job: noTurn } : turn
}

/** Makes a run's record ask for a turn only once the run gets a job. */
export function withoutTurn(record: RunRecord): RunRecord {
  const { turn } = record.dispatch
  return turn
    ? updated(record, { dispatch: { turn: { key: turn.key, job: noTurn }, job: undefined } })
    : record
}

/** Whether the run counts towards the limit of its key. */
export function holdsTurn({ dispatch: { turn, job } }: RunRecord): boolean {
  return turn !== undefined && turn.job !== noTurn && job !== queuedJob
}

/** Whether the run must queue again. A rollback needs no turn, and a parked run cannot use one. */
export function lacksTurn({ dispatch: { turn, job }, status: { state, parked } }: RunRecord): boolean {
  return turn?.job === noTurn && state === 'running' && (parked ?? job) === undefined
}

/** For a job of a queued run. Resolves with true if the job is not the run's turn, and the run still needs one. */
export async function staysQueued(
  { runs, jobs, world }: RunParts,
  job: RunJob,
  record: RunRecord,
  needsTurn: boolean,
): Promise<boolean> {
  const { queue, turn, priority } = record.dispatch
  if (turn === undefined || job.id === turn.job) return false
  if (!needsTurn) {
    await jobs.remove(turnQueueOf(queue), turn.job)
    return false
  }
  // A deploy may remove `perKey`, and with it the workers that give out turns. So a job checks again later.
  const nowMs = world.clock.wallMs()
  const ageMs = nowMs - periodStartOf(record)
  const delayMs = Math.min(deadlineOf(record) - nowMs, turnChecks.maxMs, Math.max(turnChecks.minMs, ageMs))
  const wake = { queue, path: job.data, id: turnCheckPrefix + jobs.newId(), delayMs, priority }
  if (signalOfJob(job.id) === undefined) await runs.commit({ wake })
  return true
}

/** Queues the run for a turn. Resolves with false if the run has changed meanwhile, and must be read again. */
export async function queueAgain({ runs, jobs, world }: RunParts, head: RunHead): Promise<boolean> {
  const { path, record } = head
  const run = await runs.load(head)
  if (run === undefined) throw lostSteps(path)
  // Its timer may fire while it is queued, so its next task must set a new one.
  const dispatch = { ...newTurn(world, record.dispatch.turn?.key), timer: undefined, timerMs: undefined }
  // It goes ahead of the runs that have not begun.
  const priority = Math.min(maxPriority, (record.dispatch.priority ?? 0) + 1)
  const isQueued = await runs.commit({
    ...ifUnchanged(run, { do: 'save', run, fields: { dispatch } }),
    wake: {
      queue: record.dispatch.queue,
      path,
      id: turnCheckPrefix + jobs.newId(),
      priority,
      turn: dispatch.turn,
    },
  })
  if (isQueued && record.dispatch.timer !== undefined)
    jobs.remove(record.dispatch.queue, record.dispatch.timer).catch(() => {})
  return isQueued
}
