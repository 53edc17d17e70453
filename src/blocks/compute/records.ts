// The JSON records that the compute block keeps in the store. `compute-keys.ts` has their keys.
import type { BackoffRange } from '../../core/base/backoff.ts'
import type { RetryHint } from '../../core/retries/retry-errors.ts'
import type { ProcessRecord } from '../../core/base/version.ts'
import type { Resources } from './resources.ts'
import type { StoredError } from '../../core/retries/stored-error.ts'

export type Labels = Readonly<Record<string, string>>

/** What to run, and where it may run. */
export interface TaskSpec {
  /** The name of a function that the workers' task module exports, or of an executable. */
  readonly name: string
  /** The command-line arguments. Present only if the task is an external program. */
  readonly args?: readonly string[]
  readonly needs: Resources
  /** The task's memory limit in bytes, at least `needs.memory`. */
  readonly memoryMax: number
  readonly priority: number
  readonly tenant: string
  readonly labels: Labels
  readonly near?: {
    readonly worker?: string
    readonly zone?: string
    /** Matches any worker whose `address` has one of these hosts. */
    readonly hosts?: readonly string[]
    readonly zones?: readonly string[]
  }
  readonly attempts: number
  /** True if the submitter set no memory limit, so the task may outgrow the default. */
  readonly isMemoryUnset?: true | undefined
  /** True if the submitter did not set `attempts`. Losing a worker then uses up no attempt. */
  readonly isAttemptsUnset?: true | undefined
  readonly backoff?: BackoffRange
  readonly timeoutMs?: number
  readonly keepMs: number
  /** True if a final failure leaves a dead letter: the submitter does not await the task, and set no `keepFor`. */
  readonly keepsFailure?: true | undefined
  readonly isPreemptible: boolean
  readonly isSpeculative: boolean
}

export interface TaskRecord extends TaskSpec {
  /** Distinguishes this task from an earlier one with the same id. */
  readonly nonce: string
  readonly atMs: number
  readonly traceparent?: string
  /** The task's gang: a set of tasks that must start together. Members have the ids `ID.0`, `ID.1` and so on. */
  readonly gang?: { readonly id: string; readonly size: number }
  readonly service?: { readonly name: string; readonly version: string; readonly index: number }
  /** The map-reduce job that owns this task. The task is removed with the job. */
  readonly job?: { readonly id: string; readonly stage: string }
  readonly retry?: Retry
  /** Whether a refusal by a resilience policy makes the task wait. The submitter's setting decides. */
  readonly waitsWhenRefused?: true | undefined
  /** Whether the task's result and checkpoints keep their dates. */
  readonly keepsDates?: true | undefined
  /** Whether the task's result and checkpoints keep a `Map`, `Set` or small `bigint`. */
  readonly keepsTypes?: true | undefined
  /** The nesting depth of a task that another task submitted: 1 for a child, 2 for a grandchild and so on. */
  readonly depth?: number
}

export const taskBackoff = { minMs: 250, maxMs: 30_000 }

export interface Retry {
  readonly failures: number
  readonly last: TaskFailure
  readonly atMs: number
  readonly pauseMs: number
  /** The failures that used up no attempt. */
  readonly uncounted?: number
  /** How many attempts in a row have ended with the loss of their worker. */
  readonly losses?: number | undefined
  /** When a resilience policy first refused a call of the task, in Unix milliseconds. */
  readonly refusedSinceMs?: number | undefined
  /** The workers on which the task failed most recently. */
  readonly workers: readonly string[]
}

export const failureReasons = ['failed', 'timeout', 'out-of-memory', 'worker-lost', 'gang'] as const

export interface TaskFailure {
  readonly reason: (typeof failureReasons)[number]
  readonly message: string
  readonly stack?: string
  /** A copy of the error: its class's `name`, its `code`, `status` and `cause`. */
  readonly cause?: StoredError | undefined
}

/** A run: one attempt of a task on one worker. Its resources stay reserved until its key is deleted. */
export interface RunRecord {
  readonly nonce: string
  readonly needs: Resources
  readonly tenant: string
  readonly atMs: number
  /** The store revision on which the scheduler based its decision. */
  readonly asOf: number
  /** Why the scheduler wants the run to stop. The worker deletes the key once it has stopped. */
  readonly stop?: string
  /** Set by the worker when the attempt fails. The scheduler then decides whether to retry. */
  readonly failure?: TaskFailure
  /** The failed attempt's retry hint, under its stored name. */
  readonly wish?: RetryHint
}

export interface EndRecord {
  readonly status: 'completed' | 'failed' | 'cancelled'
  readonly name: string
  readonly atMs: number
  readonly attempts: number
  readonly worker?: string
  readonly result?: unknown
  readonly failure?: TaskFailure
}

export interface DeadRecord {
  readonly task: TaskRecord
  readonly atMs: number
  readonly error: string
}

/** The resource usage that a worker measures. */
export interface Measured {
  readonly use: Resources
  /** The machine's free memory and disk space in bytes, regardless of reservations. */
  readonly available: Pick<Resources, 'memory' | 'disk'>
  readonly loopDelayMs: number
  /** The share of the worker's own heap limit that is in use. */
  readonly heap: number
  /** Usage by task id, for tasks that run in their own process. */
  readonly tasks: Readonly<Record<string, Pick<Resources, 'cpu' | 'memory'>>>
}

export interface WorkerRecord extends ProcessRecord {
  readonly name: string
  /** The host part of the worker's address. */
  readonly host?: string
  /** The worker reads map-reduce chunks in the column format. The previous release needs this mark to write them. */
  readonly readsColumns?: true
  readonly zone?: string
  readonly labels: Labels
  readonly functions: readonly string[]
  readonly commands: readonly string[]
  readonly capacity: Resources
  readonly isDraining: boolean
  /** The ids of this worker's tasks that wait for other tasks. Their cores are lent to the tasks they wait for. */
  readonly waiting?: readonly string[]
  readonly measured: Measured
}

/** An autoscaling rule. `target` is the desired CPU share, queue length or metric value per instance. */
export type Scaling =
  /** Scales on CPU use. `target` is the fraction of its requested `cpu` that each instance should use. */
  | { readonly by: 'cpu'; readonly target: number }
  /** Scales on queue length. `target` is the number of jobs per instance. */
  | { readonly by: 'queue'; readonly queue: string; readonly target: number }
  /** Scales on a reported metric. `target` is the amount that one instance handles. */
  | { readonly by: 'metric'; readonly target: number }

export interface ServiceRecord {
  readonly spec: TaskSpec
  readonly input?: unknown
  /** A hash of `spec` and `input`: instances of another version are replaced. */
  readonly version: string
  readonly min: number
  readonly max: number
  readonly scale?: Scaling
  readonly cooldownMs: number
}

/** The progress of one stage of a map-reduce job. */
export interface StageProgress {
  readonly name: 'map' | 'reduce'
  readonly tasks: number
  readonly done: number
  /** Tasks that ran again because their output was lost. */
  readonly repeated: number
  /** How many tasks ran on a machine that stores their input. Present only if the input's location is known. */
  readonly local?: number
  /** The number of records that the stage's tasks wrote, after combining. */
  readonly records: number
  readonly bytes: number
}

export interface JobRecord {
  readonly name: string
  readonly atMs: number
  /** The progress of the job's map and reduce stages. */
  readonly stages: readonly StageProgress[]
}
