import { LazyPromise } from '../../core/base/lazy-promise.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { valueDialects } from '../../core/contracts/values.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { inHandlerContext } from '../../core/block/handler-context.ts'
import { type Place, placeOf } from '../../core/admission/places.ts'
import { detached } from '../../core/base/async-context.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText } from '../../core/base/error-text.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { withTimeout } from '../../core/block/call-limit.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Broadcast, CallOptions } from '../../core/contracts/store.ts'
import { abortedError, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { randomId } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { encodeRecord } from '../queues/job-record.ts'
import { handleTraced } from '../../core/messages/traced-handler.ts'
import {
  dataText,
  type MessageHeader,
  messageHeader,
  type MessageOptions,
  sendOptionNames,
} from '../../core/messages/message.ts'
import { QueueService } from '../queues/queue-service.ts'
import { decodeMessage, type Message, shownMessage } from './bus-message.ts'
import { Exchange, type ExchangeOptions } from './exchange.ts'
import { Inbox, type InboxOptions } from './inbox.ts'
import { createLiveParts, type LiveParts } from './live/live-parts.ts'
import { LiveStream } from './live/live-stream.ts'
import type { LiveOptions } from './live/live-types.ts'
import { Repliers } from './repliers.ts'
import { Requests } from './requests.ts'
import { StoredBroadcast } from './stored-broadcast.ts'
import { SubjectTree, wordsOf } from './subject-tree.ts'
import { Subscription, type SubscriptionHooks } from './subscription.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The guarantees that this block requires of the engine. */
export const busRequirements: Requirements = { recipe: 'bus', needs: [] }

export interface BusOptions extends ServiceOptions {
  /** The name under which operators see this process. */
  readonly program?: string
}

/** Options for publishing to the bus. */
export interface PublishOptions extends Omit<MessageOptions, 'subject'>, CallOptions {}

/** Options for `subscribe` and `reply`. */
export interface SubscribeOptions {
  /** The maximum number of messages handled at once. Default 1. */
  readonly concurrency?: number
  /** The maximum number of messages buffered for the handler. Further messages are dropped. Default 1,000. */
  readonly maxMessages?: number
  /** Cancels the wait while subscribing. It does not end an established subscription. */
  readonly signal?: AbortSignal
}

/** Options for a request on the bus. */
export interface RequestOptions extends Omit<PublishOptions, 'timeoutMs'> {
  /** How long to wait for the reply. Default `'5s'`, which in a burst counts from the last reply to an earlier request. */
  readonly timeout?: Duration
}

const requestOptionNames = ['timeout', ...sendOptionNames]
const maxListenMs = 10_000
/** How long a draining replier keeps its backlog. By then, others that stop with it have left the list. */
const keepBacklogMs = 1_000

/** Publish/subscribe and request/reply between processes. A message reaches current subscribers, at most once. */
export class BusService extends Service {
  readonly #options: BusOptions
  /** This process's id on the bus. The ids of its messages begin with it. */
  readonly #self: string
  #idCount = 0
  readonly #broadcast: Broadcast
  readonly #subscribers = new SubjectTree<Inbox>()
  readonly #repliers: Repliers
  readonly #requests: Requests
  readonly #listening = new LazyPromise(() => detached(() => this.#startListening()))
  /** Cached by kind and name, since an application may ask for an exchange with each message. */
  readonly #exchanges = new Map<string, Exchange>()
  #queues: QueueService | undefined
  #liveParts: LiveParts | undefined

  constructor(options: BusOptions) {
    super('bus', busRequirements, options, [Exchange, LiveStream])
    const { store, world, keeper, closing } = this
    this.#options = options
    this.#self = randomId(world)
    const broadcast = store.broadcast ?? new StoredBroadcast(store, world, keeper)
    this.#broadcast = broadcast
    const { address } = this.#broadcast
    this.#repliers = new Repliers({ store, world, keeper, program: options.program ?? '', address, closing })
    this.#requests = new Requests({
      world,
      self: this.#self,
      newId: () => this.#newId(),
      repliers: this.#repliers,
      address,
      send: (header, data, to, signal) => this.#broadcast.send(encodeRecord(header, data), { to, signal }),
    })
    if (broadcast instanceof StoredBroadcast)
      this.held.set(broadcast, async () => {
        // Stop the subscriptions first, because repliers return their backlog through this broadcast.
        const subscriptions = [...this.held.keys()].filter((held) => held instanceof Subscription)
        await Promise.allSettled(subscriptions.map((subscription) => subscription[interrupt]()))
        await broadcast.close()
      })
  }

  /**
   * Publishes a message to the current subscribers of its subject. It does not wait for delivery.
   * @throws `invalid-argument` for an invalid subject, or `too-large` for an oversized message.
   *
   * @example
   * ```ts
   * await althing.bus.publish('orders.eu.placed', { id: 42 })
   * ```
   */
  async publish(subject: string, data: unknown, options: PublishOptions = {}): Promise<void> {
    options = callOptions(options, sendOptionNames)
    const header = this.#header(subject, options)
    const { signal, timeoutMs } = options
    const text = dataText(checkLoss('data', data), 'data', valueDialects.internal)
    const record = encodeRecord({ ...header, id: this.#newId(), scope: this.#broadcast.scope }, text)
    await this.#broadcast.send(record, { signal, timeoutMs })
  }

  /**
   * Calls `handler` for each message whose subject matches `pattern`: `*` matches one segment, and `>` all
   * the rest. Resolves once the subscription is active.
   *
   * @example
   * ```ts
   * await althing.bus.subscribe<{ id: number }>('orders.*.placed', ({ data }) => console.log(data.id))
   * ```
   */
  async subscribe<Data = unknown>(
    pattern: string,
    handler: (message: Message<Data>) => unknown,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    const handle = inHandlerContext(this.world, handler)
    const inbox = this.#inbox(pattern, options, (message) => handle(shownMessage<Data>(message)))
    const remove = this.#subscribers.add(pattern, inbox)
    try {
      await this.#listen(options.signal)
    } catch (error) {
      remove()
      throw error
    }
    return this.#subscription(pattern, inbox, async () => remove())
  }

  /**
   * Sends a request to one replier, and returns its reply.
   * @throws `unavailable` if the subject has no replier, `timeout` if no reply arrives, or the replier's
   * error.
   *
   * @example
   * ```ts
   * console.log(await althing.bus.request<number>('math.double', 21))
   * ```
   */
  async request<Answer = unknown>(
    subject: string,
    data: unknown,
    options: RequestOptions = {},
  ): Promise<Answer> {
    assertKnownOptions(options, requestOptionNames)
    const { timeout, signal } = withDefaults({ timeout: '5s' }, options)
    const question = {
      header: this.#header(subject, options),
      data: dataText(checkLoss('data', data), 'data', valueDialects.internal),
      timeoutMs: durationArgument('timeout', timeout),
      isDefaultTimeout: options.timeout === undefined,
      signal,
    }
    return await this.whileOpen(signal, async (combined) => {
      await this.#listen(combined)
      return (await this.#requests.ask({ ...question, signal: combined })) as Answer
    })
  }

  /**
   * Answers requests whose subject matches `pattern` with the result of `handler`. Each request goes to only
   * one replier.
   *
   * @example
   * ```ts
   * await althing.bus.reply<number>('math.double', ({ data }) => data * 2)
   * ```
   */
  async reply<Data = unknown>(
    pattern: string,
    handler: (message: Message<Data>) => unknown,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    assertResident(this.world, 'answering requests on the bus')
    wordsOf('pattern', pattern, true)
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    const handle = inHandlerContext(this.world, handler)
    const inbox = this.#inbox(
      pattern,
      options,
      (message, handled) =>
        this.#requests.answer(message, () => handle(shownMessage<Data>(message)), handled),
      placeOf(this.world.clock, `bus ${pattern}`),
    )
    await this.#listen(options.signal)
    const { id, stop } = this.#requests.serve(inbox)
    try {
      const unregister = await this.whileOpen(options.signal, (either) =>
        withTimeout(this.world, { signal: either, timeout: maxListenMs }, (signal) =>
          this.#repliers.announce(id, pattern, signal),
        ),
      )
      const handBack = (): Promise<void> => this.#requests.handBack(inbox)
      const shareBacklog = async (drained: Promise<void>): Promise<void> => {
        await settledWithin(this.world, drained, keepBacklogMs)
        if (inbox.hasBacklog && (await this.#repliers.isServed(pattern).catch(() => false))) await handBack()
      }
      return this.#subscription(pattern, inbox, () => unregister().then(stop), { handBack, shareBacklog })
    } catch (error) {
      stop()
      throw error
    }
  }

  /**
   * Returns an exchange, which routes messages to the queues bound to it. Publishing fails with
   * `missing-guarantee` if the engine cannot run queues.
   */
  exchange(name: string, options: ExchangeOptions = {}): Exchange {
    this.assertOpen()
    assertKnownOptions(options, ['kind'])
    const exchange = new Exchange(this.#options, name, options, (queue) => this.#queueService().open(queue))
    const key = `${exchange.kind} ${name}`
    return this.#exchanges.getOrInsert(key, exchange)
  }

  /**
   * Returns a live stream: output that a job, actor method or workflow step writes in chunks, and that clients
   * follow through any process. Use one name for each piece of work. The handle needs no closing.
   * @throws `invalid-argument` for an invalid name or option.
   *
   * @example
   * ```ts
   * const answer = althing.bus.live('answer/42', { retention: '1h' })
   * await answer.produce({}, (output) => output.write('Hello'))
   * ```
   */
  live<Chunk = string>(name: string, options: LiveOptions = {}): LiveStream<Chunk> {
    this.assertOpen()
    this.#liveParts ??= createLiveParts(this.store, this.world, this.closing)
    return new LiveStream(this.#liveParts, name, options)
  }

  #queueService(): QueueService {
    if (this.#queues !== undefined) return this.#queues
    const queues = new QueueService({ ...this.#options, keeper: this.keeper })
    this.held.set(queues, () => queues.close())
    this.#queues = queues
    return queues
  }

  #newId(): string {
    return `${this.#self}.${++this.#idCount}`
  }

  #header(subject: string, options: PublishOptions | RequestOptions): MessageHeader & { subject: string } {
    this.assertOpen()
    if (options.signal?.aborted === true) throw abortedError(options.signal)
    wordsOf('subject', subject, false)
    return { ...messageHeader(options, this.world.clock.wallMs()), subject }
  }

  #inbox(pattern: string, options: SubscribeOptions, handle: InboxOptions['handle'], place?: Place): Inbox {
    this.assertOpen()
    assertKnownOptions(options, ['concurrency', 'maxMessages', 'signal'])
    const { concurrency, maxMessages } = withDefaults({ concurrency: 1, maxMessages: 1_000 }, options)
    return new Inbox({
      world: this.world,
      pattern,
      place,
      handle: (message, handled) => {
        const { header } = message
        return handleTraced({ id: header.id, header, destination: pattern }, () => handle(message, handled))
      },
      concurrency: wholeNumber('concurrency', concurrency, 1, 10_000),
      maxMessages: wholeNumber('maxMessages', maxMessages, 1, 1_000_000),
    })
  }

  #subscription(
    pattern: string,
    inbox: Inbox,
    end: () => Promise<void>,
    hooks?: SubscriptionHooks,
  ): Subscription {
    const release = (): void => void this.held.delete(subscription)
    const subscription = new Subscription(this.world, pattern, inbox, end, { ...hooks, release })
    this.held.set(subscription, () => subscription[interrupt]())
    return subscription
  }

  /** Starts the one listener that all subscriptions and requests of this service share. */
  async #listen(signal: AbortSignal | undefined): Promise<void> {
    const listening = this.#listening.get()
    await this.whileOpen(signal, (combined) => untilAborted(listening, combined))
  }

  async #startListening(): Promise<void> {
    // An engine's own timeout comes first, because its error names the cause.
    const limits = { signal: this.closing, timeout: maxListenMs + 1_000 }
    const stop = await withTimeout(this.world, limits, (signal) =>
      this.#broadcast.listen((record) => this.#receive(record), { signal, timeoutMs: maxListenMs }),
    )
    this.held.set(stop, stop)
    if (this.closing.aborted) stop()
  }

  /** Several stores may share one server's broadcast channel. The `scope` names the sender's store. */
  #isOfStore({ scope }: { readonly scope?: string | undefined }): boolean {
    return scope === undefined || scope === this.#broadcast.scope
  }

  /** Passes on a message from the broadcast. One with `to` is a request or an answer; any other was published. */
  #receive(record: Uint8Array): void {
    try {
      const message = decodeMessage(record)
      if (message.header.to !== undefined) this.#requests.take(message)
      else if (this.#isOfStore(message.header))
        for (const inbox of this.#subscribers.matching(message.header.subject)) inbox.offer(message)
    } catch (error) {
      this.world.logger.log('warn', 'ignored a malformed message on the bus', { error: errorText(error) })
    }
  }
}
