import type { CallOptions, Compare, Fence, KeyRange, Operation } from './store.ts'

/**
 * The queue contract: jobs in states, changed in batches where the data are. `blocks/queues/model` is its reference. Retries, dependencies, repeats and the
 * recovery of a dead worker's jobs are written once, above it.
 *
 * Names of queues, jobs, keys and workers are key segments (ASCII, without `/`). Other texts are opaque, well-formed and free of NUL. Times are whole milliseconds
 * by the engine's clock. A queue exists from its first change. Calls are linearizable, and fail as those of the store do.
 */
export interface JobStore {
  /** So many jobs can be added or changed by one atomic step; more are refused with `too-large`. */
  readonly atomicJobsMax: number
  /** The jobs are not among the store's keys, so a copy of the keys lacks them. */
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
  /** Costs as much as the page and its offset, whatever the backlog. */
  list(queue: string, query: JobQuery, options?: CallOptions): Promise<StoredJobPage>
  /** Does not read the backlog. */
  status(queue: string, options?: CallOptions): Promise<QueueStatus>
  /** In ascending order. */
  queues(options?: CallOptions): Promise<readonly string[]>
  /** Starts with `watching`, and ends when the signal fires. Without `after` it starts now; `0-0` is the oldest event that is kept. */
  events(queue: string, options: JobEventsOptions): AsyncIterable<JobEventBatch>
  /** Tells workers when to look. Notices may be spurious; after any that may have been lost, and once it listens, both kinds are sent. Returns what stops it. */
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
  /** Differs after every claim and change, and from that of any earlier job of this id. Becoming due leaves it alone. */
  readonly version: number
  /** Its place in line: lower comes first. Only comparisons within a queue mean something. */
  readonly order: number
  /** A 32-bit integer: higher comes first. */
  readonly priority: number
  /** Jobs of one key share its limits. Empty: none. */
  readonly key: string
  /** Every claim adds one. */
  readonly attempts: number
  /** When it is due (`delayed`), was claimed (`active`) or ended; otherwise 0. */
  readonly atMs: number
  /** Of an active job; otherwise empty. */
  readonly worker: string
  /** Of an active job, and greater than that of its earlier deliveries; otherwise 0. */
  readonly delivery: number
  /** Until then `trim` spares it, and once completed or cancelled it is not replaced. */
  readonly uniqueUntilMs: number
  /** What was added. */
  readonly body: string
  /** What happened to it since. Like the body, it may be as large as a value of the store, less 16 KiB. */
  readonly note: string
}

export interface ClaimedJob extends StoredJob {
  /**
   * Holds in the store's transactions and reads of one key exactly while this delivery lasts. Its token is greater than the store's revision before the claim, and
   * than those of the queue's earlier claims in other calls.
   */
  readonly fence: Fence
}

export interface JobStep {
  readonly commands: readonly JobCommand[]
  /**
   * All or nothing: refused unless every job is added and every change finds its job as expected, judged by the state before the step. It names a job at most once,
   * and has no claim. Otherwise each job and each change succeeds or is passed over by itself.
   */
  readonly isAtomic?: boolean
  /** Conditions and writes of the store, which make the step atomic and commit with it. */
  readonly txn?: { readonly compare: readonly Compare[]; readonly then: readonly Operation[] }
  /** Refused while the store has a key in this range. */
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
  /** With fewer jobs than asked for: after this time a claim may give more, without a notice. */
  readonly retryAfterMs?: number | undefined
  /** A rate applies. A start counts against it at once, but ages only from the job's next change, since the answer may have been slow to arrive. */
  readonly isRated: boolean
}

/** What is left out stays as it is; for a new job it is 0 or empty. */
interface JobFields {
  readonly priority?: number
  readonly attempts?: number
  readonly note?: string
  /** With the state `delayed`: it is due after this time. */
  readonly delayMs?: number
  /** With `delayed`, in place of `delayMs`: the moment when it is due. With an ended state: when it ended, by default now. */
  readonly atMs?: number
  /** In line. `back-when-due` and `front-when-due` are for delayed jobs. A new job goes to the back; a changed one keeps its place. */
  readonly place?: 'front' | 'back' | 'front-when-due' | 'back-when-due'
  /** The text of its event. A change that keeps the state has an event only with this. */
  readonly event?: string
}

export interface JobToAdd extends JobFields {
  /** Default: the queue's next number that no job has as its id, from 1. */
  readonly id?: string
  readonly body: string
  readonly key?: string
  /** Default `waiting`. */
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

/** At most `max` starts in any stretch of `perMs`. A start may count for a twentieth of that longer. */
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
  /** Replaces all limits. Starts that were counted stay so. */
  readonly limits?: QueueLimits
  readonly isPaused?: boolean
  /** Nothing is claimed for this long. 0 ends that, and forgets the aging starts of the queue's own rate. */
  readonly holdMs?: number
  /** Sets these entries; `null` removes one. */
  readonly meta?: Readonly<Record<string, string | null>>
  /** Raises the last number that was given as an id. */
  readonly lastNumber?: number
  /** Raises the last token, where tokens are not revisions of the store. */
  readonly lastToken?: number
}

export interface QueueStatus {
  readonly nowMs: number
  readonly counts: Readonly<Record<StoredState, number>>
  /** Waiting jobs whose priority is not 0. */
  readonly prioritized: number
  /** Jobs with attempts above 0. */
  readonly retrying: { readonly waiting: number; readonly delayed: number }
  /** Jobs that were ever added; that went from `active` to `completed` or were removed under `ifDelivery`; that went from `active` to `delayed` or `dead`. */
  readonly totals: { readonly added: number; readonly completed: number; readonly failed: number }
  /** How many active jobs each worker has. */
  readonly workers: Readonly<Record<string, number>>
  readonly limits: QueueLimits
  readonly isPaused: boolean
  /** How long a hold or the queue's own rate still prevents claims. */
  readonly heldForMs: number
  readonly meta: Readonly<Record<string, string>>
  readonly lastNumber: number
  /** No fence of this queue has had a greater token. */
  readonly lastToken: number
}

/** Waiting jobs come by priority, then order; delayed ones by time, then order; blocked and active ones by order; ended ones by time, then as they ended. */
export interface JobQuery {
  readonly state: StoredState
  /** A page of large jobs may be shorter. */
  readonly limit: number
  readonly isDescending?: boolean
  readonly cursor?: string | undefined
  readonly offset?: number
  /** Of waiting jobs, both included. */
  readonly priority?: { readonly min: number; readonly max: number }
  /** Of active jobs. */
  readonly worker?: string
}

export interface StoredJobPage {
  readonly jobs: readonly StoredJob[]
  /** Absent where nothing follows. */
  readonly cursor?: string | undefined
}

/** `work`: a claim that came back short may now give more, or an earlier time. `taken`: a job has left `active` by a change without `ifDelivery`. */
export type QueueNotice = 'work' | 'taken'

export interface JobEventsOptions {
  /** A position. */
  readonly after?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export type JobEventBatch =
  /** `missed`: the engine, which keeps a bounded history, has forgotten events before this position. */
  | { readonly kind: 'watching' | 'missed'; readonly position: string }
  | { readonly kind: 'events'; readonly events: readonly StoredJobEvent[] }

/** A job was added, changed its state, or was changed with a text; or a text was emitted. */
export interface StoredJobEvent {
  /** Two numbers, as in `12-3`. */
  readonly position: string
  /** Empty for `emit`. */
  readonly id: string
  /** Absent for a new job, and for `emit`. */
  readonly from?: StoredState | undefined
  /** Absent for `emit`. */
  readonly to?: StoredState | 'removed' | undefined
  /** Of the job afterwards. */
  readonly attempts: number
  /** As given; of a claim, the worker. */
  readonly text: string
}
