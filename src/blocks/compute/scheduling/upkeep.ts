// Decides what follows failed, lost and obsolete runs (attempts): a retry, a stop or a final failure. These pure
// functions read the pool and return writes, so a new scheduler needs no state from the previous one.
import type { BackoffRange } from '../../../core/base/backoff.ts'
import { decideRetry } from '../../../core/retries/retry-policy.ts'
import { crashReason, maxCrashes } from '../../../core/block/interrupted-work.ts'
import type { RetryHint } from '../../../core/retries/retry-errors.ts'
import { deleteKey, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import type { QueueWrite } from '../../../core/block/shared-writes.ts'
import { ending, keys, membersOf, removal } from '../compute-keys.ts'
import { type Retry, type RunRecord, taskBackoff, type TaskFailure, type TaskRecord } from '../records.ts'
import { isActive, type Pool, type Run, type Task } from './pool.ts'

export interface Now {
  readonly wallMs: number
  readonly monotonicMs: number
  /** Called for a task that failed for good and has no worker left to log that. */
  onLost?(task: Task, failure: TaskFailure): void
}

/** A failure after running this long does not count as part of a crash loop. */
const stableMs = 60_000
const workersRemembered = 3
const workerLost: TaskFailure = { reason: 'worker-lost', message: 'its worker stopped or lost its lease' }

export function runUpkeep(pool: Pool, now: Now): QueueWrite[] {
  const writes: QueueWrite[] = []
  for (const run of pool.allRuns()) {
    const task = pool.taskOf(run)
    const failure = run.failure ?? (pool.workers.has(run.worker) ? undefined : workerLost)
    if (failure !== undefined) writes.push(afterFailure(pool, run, failure, now))
    else if (run.stop !== undefined) continue
    else if (task === undefined) writes.push(stopping(run, 'the task has ended or was cancelled'))
    else if (task.gang !== undefined && pool.queues.has(task.shape))
      writes.push(stopping(run, 'another member of its gang has to start again'))
  }
  return writes
}

/** Cancels the tasks of map-reduce jobs that are gone. */
export function jobUpkeep(pool: Pool, { wallMs }: Now): QueueWrite[] {
  const orphans = [...pool.tasks.values()].filter(({ job }) => job !== undefined && !pool.jobs.has(job.id))
  return orphans.map((task) => ({
    ...removing(task),
    then: ending(task.id, task, { status: 'cancelled', atMs: wallMs }),
  }))
}

export function stopping({ key, revision, nonce, needs, tenant, atMs, asOf }: Run, stop: string): QueueWrite {
  const record: RunRecord = { nonce, needs, tenant, atMs, asOf, stop }
  return { compare: [writtenAt(key, revision)], then: [putJson(key, record)] }
}

export function removing({ id, revision }: Task): QueueWrite {
  return { compare: [writtenAt(keys.tasks + id, revision)], then: removal(id) }
}

/** Deletes a failed run. It counts against its task, unless it was being stopped or a duplicate is still running. */
function afterFailure(pool: Pool, run: Run, failure: TaskFailure, now: Now): QueueWrite {
  const task = pool.taskOf(run)
  const hasLiveDuplicate = pool.runs
    .get(run.id)
    ?.some((other) => isActive(other) && pool.workers.has(other.worker))
  const countsAsFailure = task !== undefined && run.stop === undefined && hasLiveDuplicate !== true
  const writes = countsAsFailure ? retryOrEnd(pool, task, run, failure, now) : []
  return {
    compare: [writtenAt(run.key, run.revision), ...writes.flatMap(({ compare }) => compare)],
    then: [deleteKey(run.key), ...writes.flatMap(({ then }) => then)],
  }
}

/** Counts a failure against its task, and either queues the task for a retry or ends it. */
function retryOrEnd(pool: Pool, task: Task, run: Run, failure: TaskFailure, now: Now): QueueWrite[] {
  const { failures = 0, workers = [], uncounted = 0 } = task.retry ?? {}
  const atMs = now.wallMs
  const losses = failure === workerLost ? (task.retry?.losses ?? 0) + 1 : undefined
  const grown = withMoreMemory(pool, task, run, failure)
  // An attempt that is retried with more memory does not count against the task's attempts.
  const hint = grown ? { isUncounted: true } : (afterLosses(task, losses) ?? run.wish ?? {})
  // An instance of a service is always restarted.
  const isService = task.service !== undefined
  const policy = {
    attempts: isService ? Infinity : task.attempts,
    backoff: nextBackoff(task, run, failure, now),
  }
  const { attempts, delayMs } = decideRetry(policy, failures - uncounted, isService ? {} : hint, {
    doublings: 0,
  })
  if (delayMs !== undefined) {
    const retry: Retry = {
      failures: failures + 1,
      last: failure,
      atMs,
      pauseMs: delayMs,
      uncounted: failures + 1 - attempts || undefined,
      losses,
      refusedSinceMs: run.wish?.refusedSinceMs ?? task.retry?.refusedSinceMs,
      workers: [...workers, run.worker].slice(-workersRemembered),
    }
    const record = { ...recordOf(task), ...grown, retry }
    return [{ compare: removing(task).compare, then: [putJson(keys.tasks + task.id, record)] }]
  }
  if (losses === undefined) return failing(pool, task, run, failure, atMs)
  const last = task.isAttemptsUnset ? { ...failure, message: crashReason('this task', losses) } : failure
  now.onLost?.(task, last)
  return failing(pool, task, run, last, atMs)
}

/** Doubles the last pause. There is none after a lost worker, nor after a long run unless the user set `backoff`. */
function nextBackoff(task: Task, run: Run, { reason }: TaskFailure, now: Now): BackoffRange {
  const { minMs, maxMs } = task.backoff ?? taskBackoff
  const isCrashLoop = now.monotonicMs - run.sinceMs < stableMs
  const backsOff = reason !== 'worker-lost' && (task.backoff !== undefined || isCrashLoop)
  return { minMs: backsOff ? Math.max(minMs, 2 * (task.retry?.pauseMs ?? 0)) : 0, maxMs }
}

function recordOf(task: Task): TaskRecord {
  const { id: _id, order: _order, revision: _revision, sinceMs: _sinceMs, shape: _shape, ...record } = task
  return record
}

/** Without an `attempts` option, a lost worker uses up no attempt. Too many losses in a row fail the task. */
function afterLosses({ isAttemptsUnset }: Task, losses: number | undefined): RetryHint | undefined {
  if (losses === undefined || isAttemptsUnset !== true) return undefined
  return losses < maxCrashes ? { isUncounted: true } : { reason: 'rejected' }
}

/** Doubles the memory of a task that outgrew the default, up to its worker's capacity. */
function withMoreMemory(pool: Pool, task: Task, run: Run, { reason }: TaskFailure) {
  if (reason !== 'out-of-memory' || task.isMemoryUnset !== true || (task.gang ?? task.service))
    return undefined
  const memory = Math.min(2 * task.needs.memory, pool.workers.get(run.worker)?.capacity.memory ?? 0)
  return memory > task.needs.memory ? { needs: { ...task.needs, memory }, memoryMax: memory } : undefined
}

/** Ends a task as failed, together with the other members of its gang. */
function failing(pool: Pool, task: Task, run: Run, failure: TaskFailure, atMs: number): QueueWrite[] {
  const gangFailure = { reason: 'gang', message: `a member of its gang failed: ${failure.message}` } as const
  return membersOf(task.id, task)
    .flatMap((member) => pool.tasks.get(member) ?? [])
    .map((member) => {
      const how = member === task ? { failure, worker: run.worker } : { failure: gangFailure }
      const then = ending(member.id, recordOf(member), { status: 'failed', atMs, ...how })
      return { compare: removing(member).compare, then }
    })
}
