import { eachWithAnySignal } from '../../../core/base/any-signal.ts'
import type { ByteString } from '../../../core/base/bytes.ts'
import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { CallOptions, WriteOptions } from '../../../core/contracts/store.ts'
import { retry } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import type { TopicAccess } from '../topic-access.ts'
import { topicPrefix } from '../topic-keys.ts'
import { callOptionNames } from '../topic-options.ts'
import type { TopicOptions } from '../topic-types.ts'
import {
  type Append,
  EventCodec,
  type EventTypes,
  lastVersionOf,
  type NewEvent,
  type StreamEvent,
} from './event-types.ts'
import { Projection, type ProjectionOptions, type ProjectionParts } from './projection.ts'
import { ReadModel } from './read-model.ts'
import { type Loaded, Snapshot, type SnapshotOptions } from './snapshots.ts'
import { appendCodec, type Head, Streams } from './streams.ts'

export interface EventStoreOptions<Types extends EventTypes>
  extends Pick<TopicOptions<never>, 'partitions' | 'compression'> {
  readonly types: Types
}

/** Makes a state of a stream's events. */
export interface Fold<Types extends EventTypes, State> {
  initial(): State
  apply(state: State, event: StreamEvent<Types>): State
  /** The state must then be plain JSON. Default: every load reads the whole stream. */
  readonly snapshot?: SnapshotOptions
}

export interface ExecuteOptions extends WriteOptions {
  /** Names the change. A call that is repeated with the same id gets the first one's result. Default: random. */
  readonly id?: string
}

export interface AppendOptions extends ExecuteOptions {
  /** The version that the stream must have; 0 for a new stream. */
  readonly expectedVersion: number
}

export interface ReadStreamOptions extends CallOptions {
  /** Only the events above this version. Default 0. */
  readonly after?: number
}

/** The events that a command causes; none if there is nothing to do. It throws to refuse the command. */
export type Decide<Types extends EventTypes, State> = (
  state: State,
  version: number,
) => readonly NewEvent<Types>[] | Promise<readonly NewEvent<Types>[]>

/** `execute` looks for its id among so many of the newest events. */
const idsRemembered = 100
const conflictPauses = { minMs: 2, maxMs: 200 }

/** Streams of events in one topic, each stream with a version of its own. */
export class EventStore<Types extends EventTypes = EventTypes> {
  /** Of the topic. */
  readonly name: string
  readonly #access: TopicAccess
  readonly #partitions: number | undefined
  readonly #prefix: ByteString
  readonly #codec: EventCodec<Types>
  readonly #streams: Streams
  readonly #projectionParts: ProjectionParts<Types>

  constructor(access: TopicAccess, name: string, options: EventStoreOptions<Types>) {
    assertKnownOptions(options, ['types', 'partitions', 'compression'])
    const { types, ...settings } = options
    const topic = access.topic<Append>(name, { ...settings, codec: appendCodec })
    const prefix = `${topicPrefix(name)}events/`
    this.name = name
    this.#access = access
    this.#partitions = settings.partitions
    this.#prefix = prefix
    this.#codec = new EventCodec(access.store, name, types)
    this.#streams = new Streams({ ...access, topic, prefix, log: (call) => this.#log(call) })
    this.#projectionParts = { access, topic, prefix, codec: this.#codec, streams: this.#streams }
  }

  /** Stores all events or none, and resolves with the stream's new version. Rejects with `conflict` (`details.actual`) when the stream has another version than expected. */
  async append(stream: string, events: readonly NewEvent<Types>[], options: AppendOptions): Promise<number> {
    assertKnownOptions(options, ['expectedVersion', 'id', 'fence', ...callOptionNames])
    const { expectedVersion, id, fence, ...call } = options
    wholeNumber('expectedVersion', expectedVersion, 0)
    if (events?.length === 0) throw invalidArgument('events', events, 'a list of one or more events')
    const change = { stream: checkedName('stream', stream), id: this.#idOf(id), expectedVersion }
    return await this.#whileOpen(call, (open) => this.#append(change, events, { ...open, fence }))
  }

  /** The events that the stream has when the loop begins, oldest first. */
  read(stream: string, options: ReadStreamOptions = {}): AsyncIterable<StreamEvent<Types>> {
    assertKnownOptions(options, ['after', ...callOptionNames])
    const { after = 0, ...call } = options
    checkedName('stream', stream)
    wholeNumber('after', after, 0)
    return eachWithAnySignal([call.signal], (signal) => this.#read(stream, after, { ...call, signal }))
  }

  /** The state after every append that was acknowledged before this call. */
  async load<State>(
    stream: string,
    fold: Fold<Types, State>,
    options: CallOptions = {},
  ): Promise<Loaded<State>> {
    assertKnownOptions(options, callOptionNames)
    return await this.#whileOpen(options, async (call) => {
      const { state, head } = await this.#load(stream, fold, call)
      return { state, version: head.version }
    })
  }

  /**
   * Loads the stream, asks `decide`, and appends its events. If another writer was faster it does all again, for at most `timeoutMs` (default 5000); then it
   * rejects with `conflict`. Resolves with the stream's new version.
   */
  async execute<State>(
    stream: string,
    fold: Fold<Types, State>,
    decide: Decide<Types, State>,
    options: ExecuteOptions = {},
  ): Promise<number> {
    assertKnownOptions(options, ['id', 'fence', ...callOptionNames])
    if (typeof decide !== 'function') throw invalidArgument('decide', decide, 'a function')
    const { id: given, fence, ...rest } = options
    const id = this.#idOf(given)
    const attempt = async (call: CallOptions): Promise<number> => {
      const { state, head } = await this.#load(stream, fold, call)
      const made = given === undefined ? undefined : await this.#versionOf(id, head, call)
      if (made !== undefined) return made
      const events = await decide(state, head.version)
      if (Array.isArray(events) && events.length === 0) return head.version
      return await this.#append({ stream, id, expectedVersion: head.version }, events, { ...call, fence })
    }
    const mayRepeat = (error: unknown): boolean =>
      isAlthingError(error, 'conflict') && error.details?.stream === stream
    return await this.#whileOpen(rest, (call) => {
      const { signal, timeoutMs = 5_000 } = call
      const rules = { timeoutMs, backoff: conflictPauses, mayRepeat, signal }
      return retry(this.#access.world, () => attempt(call), rules)
    })
  }

  /** Declares one version of a read model. It does nothing before its `start`. */
  projection(name: string, options: ProjectionOptions<Types>): Projection<Types> {
    return new Projection(this.#projectionParts, name, options)
  }

  /** Reads what the live version of a projection has written. */
  readModel<Value = unknown>(name: string): ReadModel<Value> {
    return new ReadModel(this.#access, this.#prefix, name)
  }

  async *#read(stream: string, after: number, call: CallOptions): AsyncGenerator<StreamEvent<Types>> {
    const head = await this.#whileOpen(call, (open) => this.#streams.head(stream, open))
    for await (const append of this.#streams.appendsAfter(head, after, call))
      yield* await this.#codec.decode(append, after)
  }

  async #append(
    { stream, id, expectedVersion }: { stream: string; id: string; expectedVersion: number },
    given: readonly NewEvent<Types>[],
    { fence, ...call }: WriteOptions,
  ): Promise<number> {
    const events = await this.#codec.encode(given, call)
    const timeMs = Math.floor(this.#access.world.clock.wallMs())
    return await this.#streams.append(
      { stream, version: expectedVersion + 1, id, timeMs, events },
      { ...call, fence },
    )
  }

  async #load<State>(
    stream: string,
    fold: Fold<Types, State>,
    call: CallOptions,
  ): Promise<{ readonly state: State; readonly head: Head }> {
    if (typeof fold?.initial !== 'function' || typeof fold.apply !== 'function')
      throw invalidArgument('fold', fold, 'an object with the functions initial and apply')
    const snapshot =
      fold.snapshot === undefined
        ? undefined
        : new Snapshot<State>(this.#access, this.#prefix, stream, fold.snapshot)
    // In this order, so that the snapshot is never ahead of the head.
    const saved = (await snapshot?.read(call)) ?? { state: fold.initial(), version: 0 }
    const head = await this.#streams.head(stream, call)
    let { state } = saved
    for await (const append of this.#streams.appendsAfter(head, saved.version, call))
      for (const event of await this.#codec.decode(append, saved.version)) state = fold.apply(state, event)
    await snapshot?.saveIfDue({ state, version: head.version }, head.version - saved.version, call)
    return { state, head }
  }

  async #versionOf(id: string, head: Head, call: CallOptions): Promise<number | undefined> {
    const after = Math.max(0, head.version - idsRemembered)
    for await (const append of this.#streams.appendsAfter(head, after, call))
      if (append.id === id) return lastVersionOf(append)
    return undefined
  }

  #idOf(id: string | undefined): string {
    return id === undefined ? randomId(this.#access.world, 12) : checkedName('id', id)
  }

  async #log(call: CallOptions): Promise<Log> {
    const { catalog } = this.#access
    const wanted = { partitions: this.#partitions }
    const topic = catalog.known(this.name, wanted) ?? (await catalog.find(this.name, wanted, call))
    if (topic.compact !== true && (topic.retentionMs ?? topic.retentionBytes) === undefined)
      return await catalog.log()
    catalog.forget(this.name)
    const message = `topic '${this.name}' deletes old messages, so it cannot keep events: lift its retention and compaction`
    throw refusal('conflict', message, { topic: this.name })
  }

  #whileOpen<T>(options: CallOptions, work: (call: CallOptions) => Promise<T>): Promise<T> {
    return this.#access.whileOpen(options.signal, (signal) => work({ ...options, signal }))
  }
}
