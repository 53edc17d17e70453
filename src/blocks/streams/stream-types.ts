import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'
import type { TimePosition, TopicMessage, Unreadable } from '../topics/topic-types.ts'

/** Options for `flow.from`. */
export interface SourceOptions<Data> {
  /**
   * Extracts the event time: a `Date`, Unix milliseconds, or an ISO 8601 string with a zone. Default: the
   * time at which the message was stored.
   */
  readonly time?: (data: Data, message: TopicMessage<Data>) => number | Date | string
  /**
   * How long windows wait for out-of-order events. A partition's watermark trails its latest event by this
   * much. Required with `time`; otherwise the default is 0.
   */
  readonly maxDelay?: Duration
  /**
   * How long a partition may be silent before it stops holding back the watermark. If all are idle, windows
   * and timers fire by the clock. Default: 2 s without `time` or with `preload`, otherwise never.
   */
  readonly idle?: Duration
  /**
   * How far the watermark may run ahead of a message's storage time. Default: 0, so that one fast clock
   * cannot make other events late.
   */
  readonly maxAhead?: Duration
  /**
   * For a topic that serves as the table of a `lookup`: reads all its existing messages before any event is
   * looked up. Those rows then match events of any time. Default: `false`.
   */
  readonly preload?: boolean
  /** Where a new job starts reading. Default: `'start'`. */
  readonly from?: 'start' | 'end' | TimePosition
  /**
   * What to do with a message that cannot be decoded. `'skip'` ignores it. By default, it is handled like an
   * event whose function threw: the job fails, unless its `onError` option says otherwise.
   */
  readonly unreadable?: Unreadable
}

/** The key and time of an event, passed to your functions along with its data. */
export interface EventInfo {
  /** The key from the last `keyBy`, or else the message key. */
  readonly key: string | undefined
  /** The event time in Unix milliseconds. */
  readonly timeMs: number
}

/** Reduces events to a total, which may contain JSON values, `Map`, `Set`, `Date`, `bigint` and bytes. */
export interface Aggregate<Data, Total, Result = Total> {
  /** Returns the total before any event. */
  initial(): Total
  /** Adds an event and returns the new total. It may mutate `total`. Events can arrive in any order. */
  add(total: Total, data: Data, event: EventInfo): Total
  /** Combines two totals, and may mutate either. Session windows need it, as do sliding ones of over 1,000 steps. */
  merge?(earlier: Total, later: Total): Total
  /**
   * Pre-aggregates a window's events before `keyBy(fn)` repartitions them. It needs `merge`, and totals under
   * 900 kB. All built-in aggregates except `top` set it. Default: `false`.
   */
  readonly combine?: boolean
  /** Converts the total to the emitted value. Default: the total itself. */
  result?(total: Total): Result
}

/**
 * A tumbling (`{ size }`), sliding (`{ size, every }`) or session (`{ gap }`) window. For `allowedLateness`
 * after it fires, further events update its result.
 */
export type WindowShape =
  | { readonly size: Duration; readonly every?: Duration; readonly allowedLateness?: Duration }
  | { readonly gap: Duration; readonly allowedLateness?: Duration }

/** The aggregate of one key in one window. */
export interface WindowResult<Value> {
  /** The key of the event or events. */
  readonly key: string
  /** The inclusive start of the window, in Unix milliseconds. */
  readonly startMs: number
  /** The exclusive end of the window, in Unix milliseconds. */
  readonly endMs: number
  /** The aggregate's result. */
  readonly value: Value
  /**
   * True if this is a correction for a window that had already ended, caused by a late event. It replaces the
   * key's earlier results within the window.
   */
  readonly isUpdate?: true
}

/** Options for `aggregates.top`. */
export interface TopOptions<Data> {
  /** Also keeps events that tie for the last place. Default: `false`. */
  readonly withTies?: boolean
  /** Identifies duplicates. Only the highest-scoring event with each ID is kept. */
  readonly id?: (data: Data) => string | number
}

/** Options for `stream.mapAsync`. */
export interface AsyncMapOptions {
  /** The maximum number of calls in flight per instance. Default: 16. */
  readonly concurrency?: number
  /** How long a call may take before it fails and its signal fires. Default: no limit. */
  readonly timeout?: Duration
}

/** An event that made one of your functions throw, or could not be decoded or published. */
export interface BadEvent {
  /** The event's ID, which you can pass to `streams.skip`. */
  readonly id: string
  /** The topic that the event came from. Absent for the output of a window or timer. */
  readonly topic?: string | undefined
  /** The partition of the source message, if any. */
  readonly partition?: number | undefined
  /** The offset of the source message, if any. */
  readonly offset?: number | undefined
  /** The key of the event or events. */
  readonly key?: string | undefined
  /** The event time in Unix milliseconds. */
  readonly timeMs: number
}

/** A bad event as it is published to the dead-letter topic. */
export interface DeadLetter extends BadEvent {
  /** The name of the job. */
  readonly job: string
  /** The stage in which the event failed. */
  readonly stage: string
  /** The error message. */
  readonly error: string
  /** The failing function's input, with non-JSON values tagged as in `althing streams state`. Omitted above 500 kB. */
  readonly data?: unknown
}

/** Options for operators that keep state per key. */
export interface StateOptions {
  /** How long a key's state is kept after its last change, in event time. Default: forever. */
  readonly ttl?: Duration
}

/** A custom stateful operator. A key's calls run one at a time. They can repeat after a crash: avoid side effects. */
export interface Processor<Data, State, Out> extends StateOptions {
  /** Handles one event. */
  onEvent(data: Data, context: ProcessContext<State, Out>): void | Promise<void>
  /** Handles a timer that was set with `context.setTimer`. */
  onTimer?(context: ProcessContext<State, Out>): void | Promise<void>
}

/** Gives a custom operator access to the current key's state, timers and output. */
export interface ProcessContext<State, Out> extends EventInfo {
  /** The key of the event or events. */
  readonly key: string
  /** Whether the watermark had already passed the event's time when it arrived. */
  readonly isLate: boolean
  /** The current key's state. Assign to it or mutate it. Assigning `undefined` deletes it. */
  state: State | undefined
  /** Sends an event downstream. */
  emit(data: Out): void
  /** Calls `onTimer` for this key once the watermark has passed the time. Setting the same time twice gives one call. */
  setTimer(timeMs: number): void
}

/** Options for `streams.run`. */
export interface JobOptions {
  /** The number of parallel instances of each operator after `keyBy(fn)`. Fixed at the first run. Default: 4. */
  readonly partitions?: number
  /** Where state is kept: `'store'` (default), or `'file:FOLDER'`, which every process of the job must reach. Fixed when the job first runs. */
  readonly checkpoints?: string
  /** How often each instance commits. Each stage can delay results by this much. Default: 250 ms. */
  readonly commitEvery?: Duration
  /** The approximate size of each instance's in-memory state cache. Default: 64 MiB. */
  readonly memory?: ByteSize
  /** How long it can take for another process to take over if this one crashes. Default: 10 s. */
  readonly ttl?: Duration
  /** `'end'`: a batch run. It reads what the topics held when the job first ran, closes all windows, and finishes. */
  readonly until?: 'end'
  /**
   * The delivery guarantee. Default: `'exactly-once'`. `'at-least-once'` lets a job run on Redis or NATS, or on Kafka
   * without transactions; events may then count twice after a crash. Built-in logs are always exactly-once.
   */
  readonly delivery?: 'exactly-once' | 'at-least-once'
  /**
   * What to do with an event that cannot be decoded, or that makes one of your functions throw: fail the job
   * (default), skip the event, or publish it to a dead-letter topic.
   */
  readonly onError?:
    | 'fail'
    | 'skip'
    | { readonly deadLetter: { readonly name: string; publish: (data: DeadLetter) => Promise<unknown> } }
  /**
   * Makes `aggregate`, `distinct` and `process` always wait for the watermark, so that they receive all
   * events in event-time order. By default, they wait only while a partition has unread messages.
   */
  readonly ordered?: boolean
  /** The name of a savepoint from which a new job takes its state and offsets. */
  readonly savepoint?: string
  /** Stops the job in this process, like `job.close()`. */
  readonly signal?: AbortSignal
}

/** The status of one operator or source in a job. */
export interface StageDescription {
  readonly name: string
  /** The type of stage: `source`, `window`, `session`, `aggregate`, `distinct`, `process`, `join` or `lookup`. */
  readonly kind: string
  /** The topics and stages that this stage reads from. */
  readonly inputs: readonly ({ readonly topic: string } | { readonly stage: string })[]
  /** The topics that this stage publishes to. */
  readonly sinks: readonly string[]
  /** The backpressure status: `'origin'` if this stage is the bottleneck, or `'held'` if it waits for a later one. */
  readonly pressure: 'none' | 'origin' | 'held'
  /** The partition that holds back the watermark. Absent if no input partition is behind. */
  readonly slowest?: SlowestPartition | undefined
  /** Metrics across a stage's instances: summed counts, the highest `busy` and the lowest watermark. */
  readonly totals: StageTotals
  /** The metrics of each parallel instance. */
  readonly instances: readonly InstanceDescription[]
}

/** Metrics across a stage's instances: summed counts, the highest `busy` and the lowest watermark. */
export type StageTotals = Omit<InstanceDescription, 'partition' | 'owner' | 'committedAtMs'>

/** The partition that holds a stage's watermark back. */
export interface SlowestPartition {
  readonly topic: string
  /** The partition number, from 0. */
  readonly partition: number
  /** How many milliseconds of event time it trails the fastest partition. Absent before its first event. */
  readonly behindMs?: number | undefined
}

/** The metrics of one parallel instance of a stage. */
export interface InstanceDescription {
  /** The partition number, from 0. */
  readonly partition: number
  /** The process that runs this instance. */
  readonly owner?: string | undefined
  /** The number of events received. */
  readonly eventsIn: number
  /** The number of events emitted. */
  readonly eventsOut: number
  /** The number of events that arrived after their window had closed. */
  readonly eventsLate: number
  /** The number of events that could not be processed, and were skipped or sent to the dead-letter topic. */
  readonly eventsBad: number
  /** The number of events that were discarded, because they arrived late or could not be processed. */
  readonly eventsDropped: number
  /** The event rate over the last few seconds. */
  readonly eventsPerSecond: number
  /** The fraction of the last few seconds spent working, from 0 to 1. */
  readonly busy: number
  /** The watermark in Unix milliseconds. Absent before the first event, and after the job finishes. */
  readonly watermarkMs?: number | undefined
  /** The number of unread messages in its input topics. */
  readonly lag: number
  /** The bytes that earlier stages have sent and this instance has not yet read. */
  readonly backlogBytes: number
  /** The size of the state in bytes. */
  readonly stateBytes: number
  /** The time of the last checkpoint, in Unix milliseconds. */
  readonly committedAtMs?: number | undefined
}

/** The status of a stream job. */
export interface JobSummary {
  /** The name of the job. */
  readonly name: string
  /**
   * The job is `'waiting'` if no process runs it, `'paused'` while a savepoint is taken, and `'stopped'` once
   * a savepoint has ended it permanently.
   */
  readonly status: 'running' | 'waiting' | 'failed' | 'paused' | 'stopped' | 'finished'
  /** The processes that run the job. */
  readonly members: readonly string[]
  /** The last failure. It is cleared when a process joins the job again. */
  readonly failure?:
    | {
        /** The instance that failed. */
        readonly instance: string
        /** The error message. */
        readonly message: string
        /** The time of the failure, in Unix milliseconds. */
        readonly atMs: number
        /** The event that caused the failure, if any. */
        readonly event?: BadEvent | undefined
        /** Whether the job will skip the failing event on its next run. */
        readonly isSkipped?: boolean | undefined
      }
    | undefined
}

/** The status of a stream job and its stages. */
export interface JobDescription extends JobSummary {
  /** Where the job stores its state: `store` or `file:FOLDER`. */
  readonly checkpoints: string
  /** The job's stages, each listed after its inputs. */
  readonly stages: readonly StageDescription[]
}

/** A saved copy of a job's state and offsets. */
export interface SavepointDescription {
  readonly name: string
  /** The name of the job. */
  readonly job: string
  /** When the savepoint was taken, in Unix milliseconds. */
  readonly atMs: number
  /** The size of the state in bytes. */
  readonly bytes: number
}
