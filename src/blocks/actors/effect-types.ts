import type { Duration } from '../../core/base/duration.ts'
import type { StoredError } from '../../core/retries/stored-error.ts'

/** A queue that actors can add jobs to. Pass the result of `queues.open`. */
export interface ActorQueue<Data> {
  /** The name of the queue. */
  readonly name: string
  /** Adds a job. */
  add(data: Data, options?: never): Promise<unknown>
}

/** A workflow that actors can start. Pass the result of `workflows.open`. */
export interface ActorWorkflow<Input> {
  /** The name of the workflow. */
  readonly name: string
  /** Starts a run. */
  start(input: Input, options?: never): Promise<unknown>
}

/** A topic that actors can publish to. Pass the result of `topics.open`. */
export interface ActorTopic<Data> {
  /** The name of the topic. */
  readonly name: string
  /** Publishes a message. */
  publish(data: Data, options?: never): Promise<unknown>
}

/** A queue, workflow or topic that an actor's methods use. */
export type ActorTarget = ActorQueue<never> | ActorWorkflow<never> | ActorTopic<never>

/** Settings of a job that an actor adds. */
export interface ActorJobSettings {
  /** The job's id, by which the queue ignores duplicates. Default: a unique id. */
  readonly id?: string | undefined
  /** Groups jobs for the queue's `perKey` limits. */
  readonly key?: string | undefined
  /** How long the job waits in the queue before it may start. Default: no delay. */
  readonly delay?: Duration | undefined
  /** The name of this actor's method that gets each `Ending` of the work, exactly once. Default: none. */
  readonly onEnd?: string | undefined
}

/** Settings of a workflow that an actor starts. */
export interface ActorWorkflowSettings extends Pick<ActorJobSettings, 'onEnd'> {
  /** The run's id. The start does nothing if it is taken. Default: a unique id. */
  readonly id?: string | undefined
  /** Groups runs for the workflow's `perKey` limits. */
  readonly key?: string | undefined
  /** How long the run waits before it may begin, counted from this call. Default: no delay. */
  readonly delay?: Duration | undefined
  /** The earliest time at which the run may begin. */
  readonly at?: Date | undefined
  /** Higher values go first. Default 0. */
  readonly priority?: number | undefined
  /** Rolls the run back unless it has ended within this time. Default: no limit. */
  readonly timeout?: Duration | undefined
}

/** Settings of a message that an actor publishes. */
export interface ActorMessageSettings {
  /** The message key. Default: the actor's id, which keeps its messages in order. */
  readonly key?: string | undefined
  /** Metadata that travels with the message. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

/**
 * An actor's message, timer, job or workflow start whose delivery attempts have all failed. It is kept until
 * you replay or drop it.
 */
export interface ActorDeadLetter {
  /** Identifies the dead letter, for replaying or dropping it. */
  readonly id: string
  /** The id of the receiving actor for `tell` and `timer`, and otherwise of the sending actor. */
  readonly actor: string
  /** The kind of delivery that failed. `tell` is a one-way call within an actor type, and `send` is one to another. */
  readonly type: 'tell' | 'timer' | 'send' | 'job' | 'workflow' | 'publish'
  /** The name of the method, actor type, queue, workflow or topic. */
  readonly target: string
  /** The first 200 characters of the input, as JSON. */
  readonly input: string
  /** The error message of the last attempt. */
  readonly error: string
  /** A copy of the error: its class's `name`, its `code`, `status` and `cause`. */
  readonly cause?: StoredError | undefined
  /** The number of attempts. */
  readonly attempts: number
  /** When the last attempt failed, in milliseconds since 1970. */
  readonly atMs: number
}
