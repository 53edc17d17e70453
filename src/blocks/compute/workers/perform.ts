// Calls a task's function with its context, and turns the result or error into an outcome.
import { RunningTask } from '../running-task.ts'
import { stackOf } from '../../../core/base/error-text.ts'
import type { Operation, Compare } from '../../../core/contracts/store.ts'
import { pause, untilFired } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { boundedResult } from '../../../core/messages/bounded-json.ts'
import { jsonIn } from '../../queues/job-record.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { endTxn, type EndWrites, assertSameStore } from '../../../core/store/user-txn.ts'
import { type Checkpoint, checkpointOver } from '../checkpoint.ts'
import { runKey } from '../compute-keys.ts'
import { isJob } from '../map-reduce/job-definition.ts'
import { performStep, type StepInput } from '../map-reduce/step.ts'
import { graceMs, type InputFiles, type TaskCall, type TaskOutcome, type TaskServices } from './machine.ts'
import { refusalIn } from '../../../core/retries/refusal-wait.ts'
import { asAttempt } from '../../../core/retries/work-attempt.ts'
import { unlessFailedResponse, retryHintFor } from '../../../core/retries/judge-failure.ts'
import { storedError } from '../../../core/retries/stored-error.ts'

/** The second argument of a task's function. */
export interface TaskContext<State = unknown> {
  /** The id of the task. */
  readonly id: string
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  readonly worker: string
  /** Fires when the task is cancelled, preempted or out of time. It is killed two seconds later. */
  readonly signal: AbortSignal
  /** Fences out writes of earlier attempts. Its token increases with each attempt. */
  readonly fence: Fence
  /** Saves progress, so that a later attempt can resume from it. */
  readonly checkpoint: Checkpoint<State>
  /** Writes to the store together with the result: exactly once, however many attempts there are. If a condition does not hold, the attempt fails. */
  atEnd(operations: EndWrites): void
}

/** The environment that calls task functions: the worker itself, or one of its threads or processes. */
export interface Performer {
  readonly exports: object
  readonly files: InputFiles
  readonly isSimulated?: boolean
}

export function namesIn(exports: object): string[] {
  return Object.entries(exports).flatMap(([name, value]) =>
    typeof value === 'function' || isJob(value) ? [name] : [],
  )
}

export function failed(error: unknown, place: Partial<Performer & TaskCall> = {}): TaskOutcome {
  const retryHint = retryHintFor(error)
  const message = failureText(error).slice(0, 2_000)
  const refusal = refusalIn(error)
  return {
    ...(refusal && { refusal }),
    ...(Object.keys(retryHint).length > 0 && { wish: retryHint }),
    failure: { reason: 'failed', message, stack: stackOf(error, place), cause: storedError(error) },
  }
}

/** Calls the function of a task. Never rejects. */
export async function perform(
  performer: Performer,
  call: TaskCall,
  services: TaskServices,
  signal: AbortSignal,
): Promise<TaskOutcome> {
  const { id, task, worker, token } = call
  const exported: unknown = Reflect.get(performer.exports, task.name)
  const writes: Operation[] = []
  try {
    const input = jsonIn(call.input)
    if (task.job !== undefined) {
      if (!isJob(exported)) throw new Error(`${task.name} is not a map-reduce job: it has no map function`)
      const { files } = performer
      const parts = {
        job: exported,
        services,
        files,
        memory: task.needs.memory,
        worker,
        host: call.host,
        signal,
      }
      return { result: boundedResult('result', await performStep(input as StepInput, parts)), writes }
    }
    if (typeof exported !== 'function')
      throw new Error(`${task.name} is not a function; start a map-reduce job with mapReduce()`)
    // The task's record says which types its result and checkpoints keep when they are written as JSON.
    const marks = `${task.keepsDates ? '+dates' : ''}${task.keepsTypes ? '+types' : ''}` as const
    const compare: Compare[] = []
    const checks: (Promise<void> | undefined)[] = []
    const context: TaskContext = {
      id: nameOfSegment(id),
      attempt: (task.retry?.failures ?? 0) + 1,
      worker,
      signal,
      fence: { key: runKey(worker, id), token },
      checkpoint: checkpointOver(call.saved, (state) => services.save(state), `lossless${marks}`),
      atEnd: (operations) => {
        const request = endTxn(operations)
        compare.push(...request.compare)
        writes.push(...request.then)
        checks.push(assertSameStore(operations, context.fence))
      },
    }
    const running = new RunningTask(task.depth ?? 0, (on) => void services.setWaiting?.(on).catch(() => {}))
    const returned = await running.run(() => asAttempt(context, () => exported(input, context)))
    unlessFailedResponse(returned)
    const result = boundedResult('result', returned, undefined, `internal${marks}`)
    for (const check of checks) await check
    return { result, writes, compare }
  } catch (error) {
    return failed(error, performer)
  }
}

/** Resolves to the work's outcome, or to a failure if the work continues for `graceMs` after the signal. */
export async function withinGrace(
  world: World,
  work: Promise<TaskOutcome>,
  signal: AbortSignal,
): Promise<TaskOutcome> {
  const done = new AbortController()
  const overdue = untilFired(signal).then(() => pause(world, graceMs, done.signal, true))
  try {
    const outcome = await Promise.race([work, overdue])
    return outcome ?? failed('the task did not stop when its signal was aborted')
  } finally {
    done.abort()
  }
}

/** Runs a task on the worker's own event loop. A function that ignores its signal cannot be killed, only abandoned. */
export async function performHere(
  world: World,
  ...[performer, call, services, signal]: Parameters<typeof perform>
): Promise<TaskOutcome> {
  return await withinGrace(world, perform(performer, call, services, signal), signal)
}
