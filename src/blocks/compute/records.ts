// What the block keeps in the store, as JSON. `compute-keys.ts` says where.
import type { Resources } from './resources.ts'

export type Labels = Readonly<Record<string, string>>

/** What to run, and where it may run. */
export interface TaskSpec {
  /** An export of the workers' module, or a program. */
  readonly name: string
  /** Present for a program. */
  readonly args?: readonly string[]
  readonly needs: Resources
  /** At least `needs.memory`. */
  readonly memoryMax: number
  readonly priority: number
  readonly tenant: string
  readonly labels: Labels
  readonly near?: {
    readonly worker?: string
    readonly zone?: string
    /** Any worker whose `address` has one of these hosts. */
    readonly hosts?: readonly string[]
    readonly zones?: readonly string[]
  }
  readonly attempts: number
  readonly timeoutMs?: number
  readonly keepMs: number
  readonly isPreemptible: boolean
  readonly isSpeculative: boolean
}

export interface TaskRecord extends TaskSpec {
  /** Tells it from an earlier task with the same id. */
  readonly nonce: string
  readonly atMs: number
  readonly traceparent?: string
  /** The ids of the members are `ID.0`, `ID.1` and so on. */
  readonly gang?: { readonly id: string; readonly size: number }
  readonly service?: { readonly name: string; readonly version: string; readonly index: number }
  /** Part of a map-reduce job, and removed with it. */
  readonly job?: { readonly id: string; readonly stage: string }
  readonly retry?: Retry
}

export interface Retry {
  readonly failures: number
  readonly last: TaskFailure
  readonly atMs: number
  readonly pauseMs: number
  /** The last workers on which it failed. */
  readonly workers: readonly string[]
}

export const failureReasons = ['failed', 'timeout', 'out-of-memory', 'worker-lost', 'gang'] as const

export interface TaskFailure {
  readonly reason: (typeof failureReasons)[number]
  readonly message: string
  readonly stack?: string
}

/** One attempt on one worker. It holds its resources until its key is gone. */
export interface RunRecord {
  readonly nonce: string
  readonly needs: Resources
  readonly tenant: string
  readonly atMs: number
  /** The revision of the store that the scheduler knew when it decided. */
  readonly asOf: number
  /** Why the scheduler wants it to end. The worker deletes the key once it has. */
  readonly stop?: string
  /** Written by the worker. The scheduler decides what follows. */
  readonly failure?: TaskFailure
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

/** What a worker measures. */
export interface Measured {
  readonly use: Resources
  /** Memory and disk that the machine still has, whatever is promised to tasks. */
  readonly available: Pick<Resources, 'memory' | 'disk'>
  readonly loopDelayMs: number
  /** The share of the worker's own heap limit that is in use. */
  readonly heap: number
  /** By task id; only of tasks in processes of their own. */
  readonly tasks: Readonly<Record<string, Pick<Resources, 'cpu' | 'memory'>>>
}

export interface WorkerRecord {
  readonly name: string
  readonly program: string
  /** Of its address. A worker of an earlier release has none. */
  readonly host?: string
  /** The newer format of map-reduce's chunks. */
  readonly readsColumns?: true
  readonly zone?: string
  readonly labels: Labels
  readonly functions: readonly string[]
  readonly commands: readonly string[]
  readonly capacity: Resources
  readonly isDraining: boolean
  readonly measured: Measured
}

export type Scaling =
  /** `target`: the share of its `cpu` that an instance should use. */
  | { readonly by: 'cpu'; readonly target: number }
  /** `target`: jobs of the queue for each instance. */
  | { readonly by: 'queue'; readonly queue: string; readonly target: number }
  /** `target`: how much of the reported value one instance handles. */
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

export interface StageProgress {
  readonly name: 'map' | 'reduce'
  readonly tasks: number
  readonly done: number
  /** Tasks that ran again because their output was lost. */
  readonly repeated: number
  /** Tasks that ran on a machine that holds their blocks. Only where the input's blocks have hosts. */
  readonly local?: number
  /** What its tasks wrote, after combining and compressing. */
  readonly records: number
  readonly bytes: number
}

export interface JobRecord {
  readonly name: string
  readonly atMs: number
  readonly stages: readonly StageProgress[]
}
