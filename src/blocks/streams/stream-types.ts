import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'
import type { TimePosition, TopicMessage, Unreadable } from '../topics/topic-types.ts'

export interface SourceOptions<Data> {
  /** When the event happened: a Date, milliseconds since 1970, or ISO 8601 text with a zone. Default: when its message was stored. */
  readonly time?: (data: Data, message: TopicMessage<Data>) => number | Date | string
  /** The watermark of a partition stays so far behind its newest event, so windows wait this long for events that are out of order. Default 0. */
  readonly maxDelay?: Duration
  /**
   * After a partition has been silent for so long, it holds no other back. When all are silent, windows and timers fire by the clock. Default: `'2s'` without `time` or with
   * `preload`, and otherwise never.
   */
  readonly idle?: Duration
  /** How far the watermark may run ahead of the time at which a message was stored. Default: not at all, so a fast clock makes no other event late. */
  readonly maxAhead?: Duration
  /** For the table of a `lookup`: the rows that the topic holds when the job first runs are loaded first, and count for events of any time. */
  readonly preload?: boolean
  /** Where a new job begins. Default `'start'`. */
  readonly from?: 'start' | 'end' | TimePosition
  /** `'skip'` leaves out messages that cannot be decoded. By default they are bad events: see the job's `onError`. */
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
  /** May change and return either. Sessions need it, and it makes sliding windows with many steps faster. */
  merge?(earlier: Total, later: Total): Total
  /** Windows add events up before `keyBy(fn)` sends them on. This needs `merge`, and totals below 900 kB. The built-in aggregates do it. */
  readonly combine?: boolean
  /** Default: the total itself. */
  result?(total: Total): Result
}

/** `{ size }`: tumbling. `{ size, every }`: sliding. `{ gap }`: a session, which ends after a pause this long. */
export type WindowShape =
  | { readonly size: Duration; readonly every?: Duration; readonly allowedLateness?: Duration }
  | { readonly gap: Duration; readonly allowedLateness?: Duration }

export interface WindowResult<Value> {
  readonly key: string
  /** The window covers `startMs <= time < endMs`. */
  readonly startMs: number
  readonly endMs: number
  readonly value: Value
  /** The window had ended before this result, which replaces any earlier one of the key that it covers. */
  readonly isUpdate?: true
}

export interface TopOptions<Data> {
  /** Also keeps those that have the same score as the last. */
  readonly withTies?: boolean
  /** Of the events with one id, only the best is kept. */
  readonly id?: (data: Data) => string | number
}

export interface AsyncMapOptions {
  /** Calls in flight in each instance. Default 16. */
  readonly concurrency?: number
  /** A call that takes longer has failed, and its signal fires. Default '1m'. */
  readonly timeout?: Duration
}

/** An event that a function has thrown at, or that cannot be decoded or published. */
export interface BadEvent {
  /** For `streams.skip`. */
  readonly id: string
  /** Its message. Absent for the result of a window or timer. */
  readonly topic?: string | undefined
  readonly partition?: number | undefined
  readonly offset?: number | undefined
  readonly key?: string | undefined
  readonly timeMs: number
}

export interface DeadLetter extends BadEvent {
  readonly job: string
  readonly stage: string
  readonly error: string
  /** As the failing function got it, in the form of `althing streams state`. Absent above 500 kB. */
  readonly data?: unknown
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
   * `'at-least-once'` lets the job run on a log without transactions: Redis or NATS. There, events since the last commit may count twice after a crash. On Kafka, a
   * job that first runs with it does without transactions. On the built-in logs events count once all the same. Default `'exactly-once'`.
   */
  readonly delivery?: 'exactly-once' | 'at-least-once'
  /** What a bad event does: it ends the job (default), is skipped, or is published to a dead-letter topic. */
  readonly onError?:
    | 'fail'
    | 'skip'
    | { readonly deadLetter: { readonly name: string; publish: (data: DeadLetter) => Promise<unknown> } }
  /**
   * `aggregate`, `distinct` and `process` always wait for the watermark, and so get all events in the order of their times. By default they wait only while a partition has
   * unread messages.
   */
  readonly ordered?: boolean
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
  /** Came after their window had closed. */
  readonly eventsLate: number
  /** Skipped, or sent to the dead-letter topic. */
  readonly eventsBad: number
  /** The late and bad events that went nowhere. */
  readonly eventsDropped: number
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
    | {
        readonly instance: string
        readonly message: string
        readonly atMs: number
        /** The event that caused it, if one did. */
        readonly event?: BadEvent | undefined
        /** The job will skip that event when it runs again. */
        readonly isSkipped?: boolean | undefined
      }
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
