import { type Listing, listing, pagedListing } from '../../core/contracts/listing.ts'
import { assertKnownOptions, callNames, callOptions } from '../../core/contracts/known-options.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { refuseOwn } from '../../core/contracts/own-names.ts'
import { joinTransaction } from '../../core/contracts/sql-transaction.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { annotate, isTraced } from '../../core/contracts/tracing.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { inHandlerContext } from '../../core/block/handler-context.ts'
import type { Consumer, ConsumerParts } from './consumer.ts'
import { DeadLetters, type DeadRecord, letterOf, valueOf } from './dead-letters.ts'
import { MessageHandlers } from './message-handlers.ts'
import * as overview from './group-overview.ts'
import { allSoon, type MessageFormat, type Outgoing, type Soon } from './message-format.ts'
import { PlainRead } from './plain-read.ts'
import { checkPosition, offsetOf, partitionsAt } from './positions.ts'
import type { Producer } from './producer.ts'
import { PublishCall } from './publish-call.ts'
import { stageMessages } from './stage-messages.ts'
import type { TopicCatalog, WantedTopic } from './topic-catalog.ts'
import { groupKeys, topicPrefix } from './topic-keys.ts'
import {
  checkBoolean,
  checkReadOptions,
  messageOptionNames,
  processSettings,
  settingsFrom,
  type ShortRetention,
  withFullRetention,
} from './topic-options.ts'
import { configureTopic, refuseLoss } from './topic-settings.ts'
import type {
  ConsumeOptions,
  GroupDescription,
  GroupLag,
  MessageHandler,
  NewTopicMessage,
  OffsetChange,
  Published,
  PublishManyOptions,
  ResetOptions,
  TopicConfiguration,
  TopicDeadLetter,
  TopicDescription,
  TopicMessage,
  TopicOptions,
  TopicPosition,
  TopicProcessOptions,
  TopicPublishOptions,
  TopicReadOptions,
} from './topic-types.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

export interface TopicParts<Data> {
  readonly store: Store
  readonly world: World
  readonly catalog: TopicCatalog
  readonly name: string
  readonly wanted: WantedTopic & Pick<TopicOptions<never>, 'compression' | 'producer'>
  readonly format: MessageFormat<Data>
  /** Fires when the service closes. */
  readonly closing: AbortSignal
  whileOpen<T>(signal: AbortSignal | undefined, work: (either: AbortSignal) => Promise<T>): Promise<T>
  producer(): Producer
  consumer<Read>(
    group: string,
    options: ConsumeOptions,
    reading: Pick<ConsumerParts<Read>, 'format' | 'handlers'>,
  ): Consumer<Read>
}

/** A member of a consumer group that calls your handler. `topic.process` starts it. */
export interface TopicWorker
  extends Pick<Consumer, 'name' | 'ready' | 'partitions' | 'closed' | 'drain' | 'close'>,
    AsyncDisposable {}

const sendOptionNames = [...callNames, 'transaction']
const publishOptionNames = [...messageOptionNames, ...sendOptionNames]
const messageFieldNames = ['data', ...messageOptionNames]
const noOptions = {}

/** A partitioned log of messages, which any number of readers and groups read, each at its own pace. */
export class Topic<Data = unknown> {
  readonly #parts: TopicParts<Data>
  #producer: Producer | undefined

  constructor(parts: TopicParts<Data>) {
    this.#parts = parts
  }

  /** The name of the topic. */
  get name(): string {
    return this.#parts.name
  }

  /**
   * Publishes a message, and resolves once it is acknowledged (see `acks`). Concurrent calls are batched, and
   * keep their order within a partition.
   * @throws `invalid-argument` for an invalid message, `too-large` above 1 MB, or `overloaded` if too much is
   * queued. After an error with outcome `'unknown'`, the message may be stored.
   *
   * @example
   * ```ts
   * const orders = althing.topics.open<{ total: number }>('orders')
   * await orders.publish({ total: 7 }, { key: 'ada' })
   * ```
   */
  publish(data: Data, options: TopicPublishOptions = noOptions): Promise<Published> {
    try {
      options = this.#publishOptions(options, publishOptionNames)
      const { key, headers, partition } = options
      const outgoing = this.#parts.format.encode({ data, key, headers, partition })
      const messages = outgoing instanceof Promise ? outgoing.then((late) => [late]) : [outgoing]
      return this.#send(messages, undefined, options)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /**
   * Publishes several messages. If one is invalid, none is sent. After an error with outcome `'unknown'`,
   * some may be stored; use `topics.transaction` for atomicity.
   */
  publishMany(
    messages: readonly NewTopicMessage<Data>[],
    options: PublishManyOptions = noOptions,
  ): Promise<Published[]> {
    const encoded: Soon<Outgoing>[] = []
    try {
      options = this.#publishOptions(options, sendOptionNames)
      if (!Array.isArray(messages)) throw invalidArgument('messages', messages, 'a list of { data, key }')
      if (messages.length === 0) return Promise.resolve([])
      if (isTraced()) annotate({ 'messaging.batch.message_count': messages.length })
      for (const message of messages as readonly NewTopicMessage<Data>[]) {
        if (typeof message !== 'object' || message === null)
          throw invalidArgument('message', message, 'an object, such as { data, key }')
        assertKnownOptions(message, messageFieldNames)
        encoded.push(this.#parts.format.encode(message))
      }
      return this.#send(allSoon(encoded), encoded.length, options)
    } catch (error) {
      for (const late of encoded) if (late instanceof Promise) late.catch(() => {})
      return Promise.reject(error)
    }
  }

  /** Publishes a tombstone for a key. A compacted topic then drops the key's earlier messages. */
  async forget(key: string, options: Omit<TopicPublishOptions, 'key'> = {}): Promise<Published> {
    options = this.#publishOptions(options, ['headers', 'partition', ...sendOptionNames])
    const { headers, partition } = options
    const outgoing = this.#parts.format.forgetting({ data: undefined, key, headers, partition })
    return await this.#send([outgoing], undefined, options)
  }

  /**
   * Reads messages without a consumer group, in order within each partition. Each loop over the result starts
   * again at `from`.
   *
   * @example
   * ```ts
   * for await (const { data } of althing.topics.open('orders').read({ until: 'end' })) console.log(data)
   * ```
   */
  read(options: TopicReadOptions = {}): AsyncIterable<TopicMessage<Data>> {
    checkReadOptions(options)
    this.#parts.closing.throwIfAborted()
    const open = (signal: AbortSignal): Promise<overview.OpenTopic> => this.#open({ signal })
    return { [Symbol.asyncIterator]: () => new PlainRead({ ...this.#parts, open }, options).feed.messages() }
  }

  /**
   * Calls `handler` for each message, as a member of a consumer group. Partitions run side by side, each in
   * order. Throwing retries the message with backoff; after its last attempt, it becomes a dead letter.
   *
   * @example
   * ```ts
   * const orders = althing.topics.open<{ total: number }>('orders')
   * const worker = orders.process('billing', ({ key, data }) => console.log(key, data.total))
   * // On shutdown:
   * await worker.close()
   * ```
   */
  process(group: string, handler: MessageHandler<Data>, options: TopicProcessOptions = {}): TopicWorker {
    assertResident(this.#parts.world, 'processing a topic')
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    const { store, world, format } = this.#parts
    const { retries, consuming } = processSettings(options)
    const keys = groupKeys(this.name, group)
    const parts = { store, world, format, keys, retries, handler: inHandlerContext(world, handler) }
    return this.#parts.consumer(group, consuming, {
      // Each attempt decodes its message, and a dead letter keeps the bytes.
      format: { decode: (data) => ({ data }) },
      handlers: (leaving, fail) => new MessageHandlers({ ...parts, leaving, fail }),
    })
  }

  /**
   * Lists a group's dead letters by partition and offset.
   * `await` gives the first `limit` (default 100), and `for await` gives all.
   */
  deadLetters(
    group: string,
    options: CallOptions & { readonly limit?: number } = {},
  ): Listing<TopicDeadLetter<Data>> {
    const page = async (after?: string): Promise<readonly TopicDeadLetter<Data>[]> => {
      const { limit = 100, ...call } = callOptions(options, ['limit', ...callNames])
      const records = await this.#letters(group).list(wholeNumber('limit', limit, 1, 1_000), after, call)
      const decode = async (record: DeadRecord) =>
        (await this.#parts.format.decode(valueOf(record), record.copy?.headers)).data
      return await Promise.all(
        records.map(async (each) => ({
          ...letterOf(each),
          data: await decode(each).catch(() => undefined),
        })),
      )
    }
    return pagedListing(
      page,
      (letters) => letters,
      (letters) => (letters.length === 0 ? undefined : page(letters.at(-1)?.id)),
    )
  }

  /** Redelivers a dead letter to its group, with its attempts reset. Returns false if there is no such dead letter. */
  async replayDeadLetter(group: string, id: string, options: CallOptions = {}): Promise<boolean> {
    const call = callOptions(options, callNames)
    return await this.#letters(group).resolve('replay', id, call)
  }

  /** Deletes a dead letter. Returns false if the group has no such dead letter. */
  async dropDeadLetter(group: string, id: string, options: CallOptions = {}): Promise<boolean> {
    const call = callOptions(options, callNames)
    return await this.#letters(group).resolve('drop', id, call)
  }

  /**
   * Joins a consumer group, whose members share the partitions and resume from committed offsets. Each
   * message is delivered at least once.
   *
   * @example
   * ```ts
   * const orders = althing.topics.open<{ total: number }>('orders')
   * for await (const { key, data } of orders.consume('billing', { signal })) console.log(key, data.total)
   * ```
   */
  consume(group: string, options: ConsumeOptions = {}): Consumer<Data> {
    return this.#parts.consumer(group, options, { format: this.#parts.format })
  }

  /** Returns the topic's settings, and each partition's offsets and size. */
  async describe(options: CallOptions = {}): Promise<TopicDescription> {
    return await this.#withTopic(options, async (open) => {
      const { name, retentionMs, retentionBytes, compact = false } = open.topic
      const partitions = await overview.describePartitions(open)
      return { name, retentionMs, retentionBytes, compact, partitions }
    })
  }

  /** Returns how far a consumer group is behind. For a group that has never run, all messages count. */
  async lag(group: string, options: CallOptions = {}): Promise<GroupLag> {
    const keys = groupKeys(this.name, group)
    return await this.#withTopic(options, (open) => overview.groupLag(open, keys))
  }

  /** Lists the topic's consumer groups with their members and lag. */
  groups(options: CallOptions = {}): Listing<GroupDescription, GroupDescription[]> {
    return listing(async () => await this.#withTopic(options, overview.describeGroups))
  }

  /** Sets the offsets at which a consumer group resumes. Throws `conflict` while it has members. */
  async resetOffsets(group: string, options: ResetOptions): Promise<OffsetChange[]> {
    const keys = groupKeys(this.name, group)
    options = callOptions(options, ['to', 'dryRun', ...callNames])
    const { to, dryRun = false, ...call } = options
    checkPosition('to', to)
    checkBoolean('dryRun', dryRun)
    return await this.#withTopic(call, (open) => overview.resetOffsets(open, keys, to, dryRun))
  }

  /**
   * Deletes a consumer group's offsets and dead letters.
   * @throws `conflict` while it has members, or `not-found` if it is unknown.
   */
  async removeGroup(group: string, options: CallOptions = {}): Promise<void> {
    const keys = groupKeys(this.name, group)
    await this.#withTopic(options, (open) => overview.removeGroup(open, keys))
  }

  /**
   * Changes the given settings, overriding those passed to `topics.open`.
   * `retention` replaces both limits, so `retention: {}` removes them.
   * @throws `invalid-argument` if it would delete the messages of an event store or a stream job.
   */
  async configure(changes: ShortRetention<TopicConfiguration>, options: CallOptions = {}): Promise<void> {
    assertKnownOptions(changes, ['retention', 'compact'])
    const settings = settingsFrom(withFullRetention(changes))
    await this.#withTopic(options, async (open) => {
      await configureTopic(open, settings)
      this.#parts.catalog.forget(this.name)
      await this.#parts.catalog.find(this.name, { create: false }, open.call)
    })
  }

  /**
   * Deletes the messages before a position; with `offsets`, only in the partitions named.
   * Refuses the topic of an event store.
   */
  async trim(before: TopicPosition, options: CallOptions = {}): Promise<void> {
    checkPosition('before', before)
    await this.#withTopic(options, async (open) => {
      const { log, topic, call } = open
      await refuseLoss(open, 'trim')
      const cuts = await Promise.all(
        partitionsAt('before', before, topic).map(async (partition) => {
          const of = { topic: topic.name, partition }
          return { of, offset: await offsetOf(log, of, before, call) }
        }),
      )
      await Promise.all(cuts.map(({ of, offset }) => log.trim(of, offset, call)))
    })
  }

  /** Deletes the topic with its messages and groups. Its consumers end with `not-found`. */
  async remove(options: CallOptions = {}): Promise<void> {
    options = callOptions(options, callNames)
    const { store, catalog, name } = this.#parts
    refuseOwn('topic', name, 'remove')
    await this.#parts.whileOpen(options.signal, async (signal) => {
      const call = { ...options, signal }
      let missing: unknown
      await (await catalog.log()).remove(name, call).catch((error: unknown) => {
        if (!isAlthingError(error, 'not-found')) throw error
        // Delete the keys anyway, because an earlier call may have failed halfway.
        missing = error
      })
      catalog.forget(name)
      await store.txn({ then: [{ op: 'delete', ...prefixRange(topicPrefix(name)) }] }, call)
      if (missing !== undefined) throw missing
    })
  }

  #letters(group: string): DeadLetters {
    this.#parts.closing.throwIfAborted()
    return new DeadLetters(this.#parts.store, groupKeys(this.name, group))
  }

  #publishOptions<Options extends CallOptions>(options: Options, known: readonly string[]): Options {
    const { closing } = this.#parts
    if (closing.aborted) throw closing.reason
    if (options === noOptions) return options
    options = callOptions(options, known)
    if (options.signal?.aborted === true) throw abortedError(options.signal)
    if (options.timeoutMs !== undefined) wholeNumber('timeoutMs', options.timeoutMs, 1, 2 ** 31 - 1)
    return options
  }

  #send<Result>(
    messages: Soon<readonly Outgoing[]>,
    count: number | undefined,
    call: PublishManyOptions,
  ): Promise<Result> {
    if (this.#producer === undefined) refuseOwn('topic', this.name, 'publish to')
    if (call.transaction !== undefined)
      return this.#stage(messages, call).then((all) => (count === undefined ? all[0] : all) as Result)
    const publishing = new PublishCall(this.#parts.world, count, call)
    this.#producer ??= this.#parts.producer()
    this.#producer.send(publishing, this.#parts, messages)
    return publishing.promise as Promise<Result>
  }

  async #stage(
    messages: Soon<readonly Outgoing[]>,
    { transaction, signal, timeoutMs }: PublishManyOptions,
  ): Promise<Published[]> {
    const checked = await messages
    const { producer } = this.#parts.wanted
    if (producer !== undefined) throw invalidArgument('producer', producer, 'omitted when transaction is set')
    return await stageMessages(this.#parts, joinTransaction(transaction), checked, { signal, timeoutMs })
  }

  #withTopic<T>(options: CallOptions, work: (open: overview.OpenTopic) => Promise<T>): Promise<T> {
    options = callOptions(options, callNames)
    return this.#parts.whileOpen(options.signal, async (signal) =>
      work(await this.#open({ ...options, signal })),
    )
  }

  async #open(call: CallOptions): Promise<overview.OpenTopic> {
    const { store, catalog, name, wanted } = this.#parts
    return { store, topic: await catalog.find(name, wanted, call), log: await catalog.log(), call }
  }
}
