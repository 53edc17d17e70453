import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'
import type { TimePosition, TopicMessage, Unreadable } from '../topics/topic-types.ts'

export interface SourceOptions<Data> {
  /** When the event happened: a Date, milliseconds since 1970, or ISO 8601 text with a zone. Default: when its message was stored. */
  readonly time?: (data: Data, message: TopicMessage<Data>) => number | Date | string
  /** An event is late when its partition had one before it that is newer by more than this. Default 0. */
  readonly maxDelay?: Duration
  /**
   * After a partition has been silent for so long, its time follows the clock, so windows close without further events. Default: `'2s'` without `time`, and never with it.
   * Results then depend on when events arrive.
   */
  readonly idle?: Duration
  /** An event whose time is further ahead of its message's than this moves the watermark only that far. Default '1h'. */
  readonly maxAhead?: Duration
  /** Where a new job begins. Default `'start'`. */
  readonly from?: 'start' | 'end' | TimePosition
  /** Default `'fail'`. */
  readonly unreadable?: Unreadable
}

/** What functions are told besides the data. */
export interface EventInfo {
  /** From the last `keyBy`; before that, of the message. */
  readonly key: string | undefined
  /** Milliseconds since 1970. */
  readonly timeMs: number
}

/** Folds events into a value. That may be anything made of JSON values, `Map`, `Set`, `Date`, `bigint` and bytes. */
export interface Aggregate<Data, Total, Result = Total> {
  initial(): Total
  /** May change `total` and return it. Events come in any order. */
  add(total: Total, data: Data, event: EventInfo): Total
  /** Session windows need it. */
  merge?(earlier: Total, later: Total): Total
  /** Default: the total itself. */
  result?(total: Total): Result
}

/** `{ size }`: tumbling. `{ size, every }`: sliding. `{ gap }`: a session, which ends after a pause this long. */
export type WindowShape = { readonly size: Duration; readonly every?: Duration } | { readonly gap: Duration }

export interface WindowResult<Value> {
  readonly key: string
  /** The window covers `startMs <= time < endMs`. */
  readonly startMs: number
  readonly endMs: number
  readonly value: Value
}

export interface StateOptions {
  /** The state of a key is forgotten so long after its last change, in event time. Default: never. */
  readonly ttl?: Duration
}

/** An operator of your own. Its calls for one key come one after the other. A crash repeats them, so they should have no other effects. */
export interface Processor<Data, State, Out> extends StateOptions {
  onEvent(data: Data, context: ProcessContext<State, Out>): void | Promise<void>
  onTimer?(context: ProcessContext<State, Out>): void | Promise<void>
}

export interface ProcessContext<State, Out> extends EventInfo {
  readonly key: string
  /** The event came after the watermark had passed its time. */
  readonly isLate: boolean
  /** Of this key. Assign to it, or change it in place; `undefined` forgets it. */
  state: State | undefined
  emit(data: Out): void
  /** Calls `onTimer` for this key once the watermark has passed the time. Setting the same time twice gives one call. */
  setTimer(timeMs: number): void
}

export interface JobOptions {
  /** Parallel instances of each operator behind a `keyBy` with a function. Fixed when the job first runs. Default 4. */
  readonly partitions?: number
  /** Where state is kept: `'store'` (default), or `'file:FOLDER'`, which every process of the job must reach. Fixed when the job first runs. */
  readonly checkpoints?: string
  /** How often each instance commits. Results wait for that at each step. Default '250ms'. */
  readonly commitEvery?: Duration
  /** About so much of its state an instance keeps in memory. Default '64MiB'. */
  readonly memory?: ByteSize
  /** After the death of this process its instances go to others within this time. Default '10s'. */
  readonly ttl?: Duration
  /** `'end'`: a batch run. It reads what the topics held when the job first ran, closes all windows, and finishes. */
  readonly until?: 'end'
  /**
   * `'at-least-once'` lets the job run on a log that cannot commit together with the store: Kafka, Redis or NATS. There, events since the last commit may count twice after a
   * crash. On the built-in logs they count once all the same. Default `'exactly-once'`.
   */
  readonly delivery?: 'exactly-once' | 'at-least-once'
  /** The savepoint that a new job goes on from. */
  readonly savepoint?: string
  /** Stops this process's part, as `close` does. */
  readonly signal?: AbortSignal
}

/** One operator or source of a job, with its instances added up. */
export interface StageDescription {
  readonly name: string
  /** `source`, `window`, `session`, `aggregate`, `distinct`, `process`, `join` or `lookup`. */
  readonly kind: string
  /** Each is a topic, or another stage. */
  readonly inputs: readonly ({ readonly topic: string } | { readonly stage: string })[]
  /** The topics that it publishes to. */
  readonly sinks: readonly string[]
  /** `'origin'`: it cannot keep up, and earlier stages wait for it. `'held'`: it waits for a later stage. */
  readonly pressure: 'none' | 'origin' | 'held'
  /** Absent while all partitions that feed it are level. */
  readonly slowest?: SlowestPartition | undefined
  readonly totals: StageTotals
  readonly instances: readonly InstanceDescription[]
}

/** The instances of a stage together: the sums, the busiest one's share, and the lowest watermark. */
export type StageTotals = Omit<InstanceDescription, 'partition' | 'owner' | 'committedAtMs'>

/** The partition that holds a stage's watermark back. */
export interface SlowestPartition {
  readonly topic: string
  readonly partition: number
  /** How far it is behind the fastest, in event time. Absent: it has had no event. */
  readonly behindMs?: number | undefined
}

export interface InstanceDescription {
  readonly partition: number
  /** The process that runs it. */
  readonly owner?: string | undefined
  readonly eventsIn: number
  readonly eventsOut: number
  readonly eventsLate: number
  /** Over the last seconds. */
  readonly eventsPerSecond: number
  /** The share of that time that it worked, from 0 to 1. */
  readonly busy: number
  /** No more events before this time are expected. Absent before the first event, and once it has finished. */
  readonly watermarkMs?: number | undefined
  /** Unread messages of its topics. */
  readonly lag: number
  /** What earlier stages have sent it, and it has not taken yet. */
  readonly backlogBytes: number
  readonly stateBytes: number
  /** Of its last checkpoint. */
  readonly committedAtMs?: number | undefined
}

export interface JobSummary {
  readonly name: string
  /** `'waiting'`: no process runs it. `'paused'`: for a savepoint. `'stopped'`: by a savepoint, for good. */
  readonly status: 'running' | 'waiting' | 'failed' | 'paused' | 'stopped' | 'finished'
  /** The processes that run it. */
  readonly members: readonly string[]
  /** What last ended one of them, until a process joins again. */
  readonly failure?:
    | { readonly instance: string; readonly message: string; readonly atMs: number }
    | undefined
}

export interface JobDescription extends JobSummary {
  readonly checkpoints: string
  /** Each comes after those that it reads from. */
  readonly stages: readonly StageDescription[]
}

export interface SavepointDescription {
  readonly name: string
  readonly job: string
  readonly atMs: number
  readonly bytes: number
}
