import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import { checkTopicName } from '../../core/contracts/log-arguments.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { EventStore, type EventStoreOptions } from './events/event-store.ts'
import type { EventTypes } from './events/event-types.ts'
import { type FeedOptions, startFeed } from './feeds/store-feed.ts'
import { type SinkOptions, startSink } from './feeds/store-sink.ts'
import type { Runner } from './runner.ts'
import type { TopicAccess } from './topic-access.ts'
import { Consumer } from './consumer.ts'
import { MessageFormat } from './message-format.ts'
import { Producer } from './producer.ts'
import { Topic, type TopicParts } from './topic.ts'
import { TopicCatalog } from './topic-catalog.ts'
import { GroupKeys } from './topic-keys.ts'
import { callOptionNames, checkTopicOptions, consumeSettings } from './topic-options.ts'
import type { ConsumeOptions, TopicOptions } from './topic-types.ts'
import type { Changes, Target } from './transaction-draft.ts'
import { Transactions, type TransactionWork } from './transactions.ts'

export const topicRequirements: Requirements = {
  recipe: 'topic',
  uses: 'openLog',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export interface TopicServiceOptions extends ServiceOptions {
  /** Where the messages are. Called at the first use; the service closes the log. Default: the store's own. */
  readonly openLog?: (() => Promise<Log>) | undefined
  /** Shown for the members of groups. */
  readonly program?: string
}

/** For blocks that are built on topics. */
export interface TopicInternals {
  readonly catalog: TopicCatalog
  /** Throws `invalid-argument` for what is no topic of the service. */
  targetOf(topic: object): Target
  /** The revision of the commit; `undefined` when a comparison failed. */
  commit(changes: Changes): Promise<number | undefined>
}

/** The topics of a log, with their consumer groups in a store. Closing it sends what was published, and commits what was consumed. */
export class TopicService extends Service {
  readonly #program: string
  readonly #catalog: TopicCatalog
  readonly #transactions: Transactions
  /** Handles that publish alike share one, so a handle costs nothing. */
  readonly #producers = new Map<string, Producer>()
  readonly #consumers = new Set<Pick<Consumer, 'close'>>()
  readonly #targets = new WeakMap<object, Target>()

  constructor(options: TopicServiceOptions) {
    super('topics', topicRequirements, options, [Topic, Consumer, EventStore])
    const { store, world, program = '', openLog = store.openLog?.bind(store) } = options
    this.#program = program
    this.#catalog = new TopicCatalog(openLog, world)
    this.#transactions = new Transactions({
      store,
      world,
      program,
      random: world.random,
      catalog: this.#catalog,
      closing: this.closing,
      keeper: () => this.keeper,
      targetOf: (topic) => this.#targetOf(topic),
    })
    this.held.set(this.#catalog, () => this.#closeAll())
  }

  static internalsOf(service: TopicService): TopicInternals {
    return {
      catalog: service.#catalog,
      targetOf: (topic) => service.#targetOf(topic),
      commit: (changes) => service.#transactions.commit(changes, {}),
    }
  }

  /** A compacted topic: `data` is `undefined` in the message that forgets a key. */
  topic<Data = unknown>(
    name: string,
    options: TopicOptions<Data> & { readonly compact: true },
  ): Topic<Data | undefined>
  /** A topic, to publish and to read. Its first call makes it. */
  topic<Data = unknown>(name: string, options?: TopicOptions<Data>): Topic<Data>
  topic<Data>(name: string, options: TopicOptions<Data> = {}): Topic<Data> {
    this.assertOpen()
    checkTopicName(name)
    checkTopicOptions(options)
    const { store, world, closing } = this
    const parts: TopicParts<Data> = {
      store,
      world,
      closing,
      name,
      catalog: this.#catalog,
      wanted: options,
      format: new MessageFormat(options, world),
      whileOpen: (signal, work) => this.whileOpen(signal, work),
      producer: () => this.#producerOf(name, options),
      consumer: (group, consuming) => this.#consumer(parts, group, consuming),
    }
    const topic = new Topic(parts)
    this.#targets.set(topic, parts as Target)
    return topic
  }

  /** All topics, in the order of their names. */
  async list(options: CallOptions = {}): Promise<readonly TopicSettings[]> {
    assertKnownOptions(options, callOptionNames)
    return await this.whileOpen(options.signal, async (signal) =>
      (await this.#catalog.log()).topics({ ...options, signal }),
    )
  }

  /** Publishes and changes keys of the store, all or nothing. `run` may be called again, so it should have no other effects. */
  async transaction<Result>(run: TransactionWork<Result>, options: CallOptions = {}): Promise<Result> {
    assertKnownOptions(options, callOptionNames)
    if (typeof run !== 'function') throw invalidArgument('run', run, 'a function')
    return await this.#transactions.run(run, options)
  }

  /** Streams of events in the topic of this name. */
  events<Types extends EventTypes>(name: string, options: EventStoreOptions<Types>): EventStore<Types> {
    return new EventStore(this.#access, name, options)
  }

  /** Publishes the keys under a prefix to the topic: first their content, then every change. Start it in any number of processes. */
  feed(topic: string, options: FeedOptions): Runner {
    return startFeed(this.#access, topic, options)
  }

  /** Writes the topic's messages to keys under a prefix. Start it in any number of processes. */
  sink(topic: string, options: SinkOptions): Runner {
    return startSink(this.#access, topic, options)
  }

  protected override get atWork(): Iterable<object> {
    return this.#consumers
  }

  get #access(): TopicAccess {
    const { store, world, closing, held } = this
    return {
      store,
      world,
      closing,
      held,
      catalog: this.#catalog,
      keeper: () => this.keeper,
      topic: (name, options) => this.topic(name, options),
      transaction: (run, call) => this.#transactions.run(run, call),
      whileOpen: (signal, work) => this.whileOpen(signal, work),
    }
  }

  #producerOf<Data>(topic: string, options: TopicOptions<Data>): Producer {
    const { acks = 'quorum', compression = 'none', producer } = options
    const id = [topic, acks, compression, producer].join('/')
    const { store, world } = this
    const known =
      this.#producers.get(id) ??
      new Producer({ store, world, catalog: this.#catalog, topic, acks, compression, producer })
    this.#producers.set(id, known)
    return known
  }

  #consumer<Data>(topic: TopicParts<Data>, group: string, options: ConsumeOptions): Consumer<Data> {
    this.assertOpen()
    const consumer = new Consumer({
      ...topic,
      keys: new GroupKeys(topic.name, group),
      settings: consumeSettings(options),
      signal: options.signal,
      keeper: this.keeper,
      transactions: this.#transactions,
      program: this.#program,
    })
    this.#consumers.add(consumer)
    void consumer.closed.then(() => this.#consumers.delete(consumer))
    return consumer
  }

  #targetOf(topic: object): Target {
    const target = this.#targets.get(topic)
    if (target === undefined)
      throw invalidArgument('topic', topic, 'one that topics.topic() gave this program')
    return target
  }

  async #closeAll(): Promise<void> {
    await Promise.all([
      ...[...this.#consumers].map((consumer) => consumer.close()),
      ...[...this.#producers.values()].map((producer) => producer.flush()),
      this.#transactions.close(),
    ])
    await this.#catalog.close()
  }
}
