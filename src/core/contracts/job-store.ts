import type { CallOptions, Compare, Fence, KeyRange, Operation } from './store.ts'

/**
 * The low-level job storage that an engine implements. Retries, dependencies and schedules are built on top
 * of it. Calls are linearizable. Names are ASCII without `/`, other strings are well-formed and free of NUL,
 * and times are integer milliseconds on the engine's clock.
 */
export interface JobStore {
  /** The maximum number of jobs in one atomic step. More fail with `too-large`. */
  readonly atomicJobsMax: number
  /** True if jobs are stored separately from keys, so that a backup of the keys omits them. */
  readonly isBesideKeys?: true
  /**
   * Applies the steps in order, in one round trip and one commit where the engine allows. A call that is sent again after a lost answer takes effect once. A call
   * that changes nothing writes nothing.
   */
  run(steps: readonly JobStep[], options?: CallOptions): Promise<readonly JobStepReply[]>
  get(
    queue: string,
    ids: readonly string[],
    options?: CallOptions,
  ): Promise<readonly (StoredJob | undefined)[]>
  /** Returns a page of jobs. Its cost depends on the page size and offset, not on the backlog. */
  list(queue: string, query: JobQuery, options?: CallOptions): Promise<StoredJobPage>
  /** Returns a queue's counts and settings, without scanning its jobs. */
  status(queue: string, options?: CallOptions): Promise<QueueStatus>
  /** Lists the queue names in ascending order. */
  queues(options?: CallOptions): Promise<readonly string[]>
  /** Starts with `watching`, and ends when the signal fires. Without `after` it starts now; `0-0` is the oldest event that is kept. */
  events(queue: string, options: JobEventsOptions): AsyncIterable<JobEventBatch>
  /**
   * Subscribes to wake-up notices for workers, and returns a function that unsubscribes. Notices may be
   * spurious. Both kinds are sent on subscribing, and whenever one may have been lost.
   */
  listen(queue: string, hear: (notice: QueueNotice) => void): () => void
  /** A condition for the store's transactions: the queue has no job of this id, in any state. */
  isAbsent(queue: string, id: string): Compare
  close(): Promise<void>
}

export const storedStates = [
  'waiting',
  'delayed',
  'blocked',
  'active',
  'completed',
  'cancelled',
  'dead',
] as const
/** A `delayed` job becomes `waiting` at the first claim after it is due. A `blocked` one stays so until it is changed. */
export type StoredState = (typeof storedStates)[number]
export type EndedState = 'completed' | 'cancelled' | 'dead'

export interface StoredJob {
  readonly id: string
  readonly state: StoredState
  /**
   * Changes with every claim and update, but not when the job becomes due. It is never reused for the same
   * id.
   */
  readonly version: number
  /** Its place in line: lower comes first. Only comparisons within a queue mean something. */
  readonly order: number
  /** A 32-bit integer: higher comes first. */
  readonly priority: number
  /** Jobs of one key share its limits. Empty: none. */
  readonly key: string
  /** The number of times the job has been claimed. */
  readonly attempts: number
  /** When it is due (`delayed`), was claimed (`active`) or ended; otherwise 0. */
  readonly atMs: number
  /** The worker that runs the job, or an empty string if it is not active. */
  readonly worker: string
  /** A number that increases with each delivery, or 0 if the job is not active. */
  readonly delivery: number
  /**
   * The job's id is reserved until this time: it is not trimmed, and a completed or cancelled job is not
   * replaced.
   */
  readonly uniqueUntilMs: number
  /** The job's encoded header and payload. */
  readonly body: string
  /**
   * The job's encoded progress, result and failure. Like `body`, it is limited to the store's value size
   * minus 16 KiB.
   */
  readonly note: string
}

export interface ClaimedJob extends StoredJob {
  /**
   * A fence that is valid exactly while this delivery lasts. Its token exceeds the store's revision before
   * the claim, and the tokens of earlier claim calls on this queue.
   */
  readonly fence: Fence
}

export interface JobStep {
  readonly commands: readonly JobCommand[]
  /**
   * Applies all commands or none, based on the state before the step. An atomic step cannot claim jobs or
   * name a job twice. By default, each addition and change succeeds or is skipped separately.
   */
  readonly isAtomic?: boolean
  /** Conditions and writes of the store, which make the step atomic and commit with it. */
  readonly txn?: { readonly compare: readonly Compare[]; readonly then: readonly Operation[] }
  /** Rejects the step if the store has any key in this range. */
  readonly unlessKeysIn?: KeyRange
  /** A second such range. Only the model's keys may lie between the two, so other engines check both as one. Nodes of version 0.2.0 ignore it. */
  readonly orKeysIn?: KeyRange | undefined
}

/** A step that is refused has changed nothing, and does not affect the others. The checks go in this order: `keys`, `job`, `compare`. */
export type JobStepReply =
  | { readonly refused?: undefined; readonly replies: readonly JobReply[] }
  | { readonly refused: 'keys' | 'job' | 'compare' }
  /** Such as `no-space`, `too-large` or `lease-not-found`. */
  | { readonly refused: 'error'; readonly error: Error }

export type JobCommand = { readonly queue: string } & (
  | { readonly type: 'add'; readonly jobs: readonly JobToAdd[] }
  /** Names a job at most once. */
  | { readonly type: 'change'; readonly changes: readonly JobChange[] }
  /**
   * Makes due jobs `waiting`, earliest first, even while the queue is paused. Then gives the worker up to `most` jobs, within the limits: fewer also where they are large
   * or many. The highest priority comes first. Within it keys take turns, with the jobs without a key as one more; within a key the lowest order comes first.
   */
  | { readonly type: 'claim'; readonly worker: string; readonly most: number }
  /** Removes, oldest first and without events, up to `most` jobs that are not among the newest `keep`, or that ended at least `ageMs` ago. */
  | {
      readonly type: 'trim'
      readonly state: EndedState
      readonly most: number
      readonly keep?: number
      readonly ageMs?: number
    }
  | ({ readonly type: 'configure' } & QueueChange)
  /** An event of the queue itself. */
  | { readonly type: 'emit'; readonly event: string }
  /** Forgets a queue that has no jobs: its settings, totals and numbering. */
  | { readonly type: 'drop' }
)

export type JobReply =
  /** `undefined` where the id was taken. */
  | { readonly type: 'add'; readonly ids: readonly (string | undefined)[] }
  /** The new versions: 0 for a removed job, `undefined` where the job was not as expected. */
  | { readonly type: 'change'; readonly versions: readonly (number | undefined)[] }
  | ClaimReply
  | { readonly type: 'trim'; readonly ids: readonly string[] }
  | { readonly type: 'configure' | 'emit' | 'drop' }

export interface ClaimReply {
  readonly type: 'claim'
  readonly jobs: readonly ClaimedJob[]
  /**
   * If fewer jobs were claimed than requested: milliseconds after which more may be available without a
   * notice.
   */
  readonly retryAfterMs?: number | undefined
  /**
   * True if a rate limit applies. A start counts immediately, and its window begins at the job's next change.
   */
  readonly isRated: boolean
}

/** Job fields to set. Omitted fields are unchanged, or 0 or empty for a new job. */
interface JobFields {
  readonly priority?: number
  readonly attempts?: number
  readonly note?: string
  /** With the state `delayed`: it is due after this time. */
  readonly delayMs?: number
  /** With `delayed`, in place of `delayMs`: the moment when it is due. With an ended state: when it ended, by default now. */
  readonly atMs?: number
  /**
   * The job's position in the queue. The `when-due` values are for delayed jobs. By default, a new job goes
   * to the back and an updated job keeps its position.
   */
  readonly place?: 'front' | 'back' | 'front-when-due' | 'back-when-due'
  /** The text of its event. A change that keeps the state has an event only with this. */
  readonly event?: string
}

export interface JobToAdd extends JobFields {
  /** The job's id. Default: the queue's next unused number, starting at 1. */
  readonly id?: string
  readonly body: string
  readonly key?: string
  /** The initial state. Default `waiting`. */
  readonly state?: Exclude<StoredState, 'active'>
  readonly uniqueForMs?: number
  /** It takes the place of a dead job of its id, or of a completed or cancelled one that is no longer unique. */
  readonly replacesEnded?: boolean
}

export interface JobChange extends JobFields {
  readonly id: string
  readonly ifVersion?: number
  readonly ifDelivery?: number
  readonly ifState?: readonly StoredState[]
  readonly state?: Exclude<StoredState, 'active'> | 'removed'
  readonly body?: string
}

/** Allows at most `max` job starts in any window of `perMs`. A start may count for up to 5% longer. */
export interface Rate {
  readonly max: number
  readonly perMs: number
}

export interface QueueLimits {
  /** Active jobs at a time. */
  readonly concurrency?: number | undefined
  readonly rate?: Rate | undefined
  /** With a concurrency of 1, a key also waits while one of its jobs is delayed with attempts above 0. */
  readonly perKey?:
    | { readonly concurrency?: number | undefined; readonly rate?: Rate | undefined }
    | undefined
}

export interface QueueChange {
  /** Replaces all limits. Earlier starts still count towards the rate limits. */
  readonly limits?: QueueLimits
  readonly isPaused?: boolean
  /**
   * Blocks claims for this many milliseconds. 0 lifts the block, and resets the queue's rate-limit window.
   */
  readonly holdMs?: number
  /** Sets these entries; `null` removes one. */
  readonly meta?: Readonly<Record<string, string | null>>
  /** Raises the last number that was given as an id. */
  readonly lastNumber?: number
  /** Raises the queue's fencing token counter, on engines whose tokens are not store revisions. */
  readonly lastToken?: number
}

export interface QueueStatus {
  readonly nowMs: number
  readonly counts: Readonly<Record<StoredState, number>>
  /** Waiting jobs whose priority is not 0. */
  readonly prioritized: number
  /** Jobs with attempts above 0. */
  readonly retrying: { readonly waiting: number; readonly delayed: number }
  /** The lifetime totals of jobs added, jobs completed and attempts failed. */
  readonly totals: { readonly added: number; readonly completed: number; readonly failed: number }
  /** How many active jobs each worker has. */
  readonly workers: Readonly<Record<string, number>>
  readonly limits: QueueLimits
  readonly isPaused: boolean
  /** How long a hold or the queue's own rate still prevents claims. */
  readonly heldForMs: number
  readonly meta: Readonly<Record<string, string>>
  readonly lastNumber: number
  /** The highest fencing token that this queue has issued. */
  readonly lastToken: number
}

/** Waiting jobs come by priority, then order; delayed ones by time, then order; blocked and active ones by order; ended ones by time, then as they ended. */
export interface JobQuery {
  readonly state: StoredState
  /** The maximum page size. A page of large jobs may be shorter. */
  readonly limit: number
  readonly isDescending?: boolean
  readonly cursor?: string | undefined
  readonly offset?: number
  /** Matches only waiting jobs in this inclusive priority range. */
  readonly priority?: { readonly min: number; readonly max: number }
  /** Matches only the active jobs of this worker. */
  readonly worker?: string
}

export interface StoredJobPage {
  readonly jobs: readonly StoredJob[]
  /** The cursor for the next page. Absent on the last page. */
  readonly cursor?: string | undefined
}

/**
 * A hint for workers. `work` means that more jobs may be available, and `taken` that an active job was taken
 * from its worker.
 */
export type QueueNotice = 'work' | 'taken'

export interface JobEventsOptions {
  /** Starts after the event at this position. Default: only new events. */
  readonly after?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export type JobEventBatch =
  /** `missed`: the engine, which keeps a bounded history, has forgotten events before this position. */
  | { readonly kind: 'watching' | 'missed'; readonly position: string }
  | { readonly kind: 'events'; readonly events: readonly StoredJobEvent[] }

/** A job was added, changed its state, or was changed with a text; or a text was emitted. */
export interface StoredJobEvent {
  /** The event's position in the stream, such as `12-3`. */
  readonly position: string
  /** The job's id. It is empty for a custom event. */
  readonly id: string
  /** The job's previous state. Absent for a new job or a custom event. */
  readonly from?: StoredState | undefined
  /** The job's new state. Absent for a custom event. */
  readonly to?: StoredState | 'removed' | undefined
  /** The number of times the job has been claimed. */
  readonly attempts: number
  /** The event text given with the change. For a claim, it is the worker's name. */
  readonly text: string
}
