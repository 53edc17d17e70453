// RabbitMQ as one end of a queue bridge. A consumed message is acknowledged only once the other end has stored it,
// and a published one counts only once RabbitMQ has confirmed it.
import type { ConsumeMessage, Options } from 'amqplib'
import { anySignal, withAnySignal } from '../../core/base/any-signal.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { withoutCredentials } from '../../core/base/url-text.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { pause, retry, untilFired } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { randomId } from '../../core/block/names.ts'
import {
  type BridgedMessage,
  type BridgeEnd,
  type BridgePlace,
  isRefused,
  type Take,
  type BridgeReceiveOptions,
} from '../../blocks/queues/bridges/bridge-end.ts'
import { openRabbitLink, rabbitError, type RabbitLink } from './rabbit-link.ts'
import { fromRabbit, type RabbitProperties, toRabbit } from './rabbit-message.ts'

/** The RabbitMQ side of a bridge. Set either `queue` or `exchange`. */
export interface RabbitOptions {
  /** The name of an existing RabbitMQ queue. */
  readonly queue?: string
  /** The name of an existing exchange to publish to, instead of a queue. */
  readonly exchange?: string
  /** The routing key for `exchange`. Default: the message's subject. */
  readonly routingKey?: string
}

const backoff = { minMs: 100, maxMs: 5_000 }
/** An operator may raise the broker's size limit, so the known one is forgotten after this time. */
const sizeLimitKeptMs = 60_000
/** AMQP's limit for properties, routing keys and header names. */
const maxShortTextBytes = 255
const urlForm = "'amqp://USER:PASSWORD@HOST:PORT/VHOST' or 'amqps://...'"
const notAnExchange =
  'a queue, because an exchange cannot be consumed: bind a queue to the exchange and use that'

/**
 * Describes a RabbitMQ queue or exchange as one end of a bridge. It needs the `amqplib` package.
 * @throws `invalid-argument` unless the URL is `amqp://` or `amqps://` and exactly one of `queue` and
 * `exchange` is set.
 */
export function rabbit(url: string, options: RabbitOptions): BridgePlace {
  const { queue, exchange } = options
  if (typeof url !== 'string' || !/^amqps?:\/\//.test(url))
    throw invalidArgument('url', typeof url === 'string' ? withoutCredentials(url) : url, urlForm)
  if ((queue === undefined) === (exchange === undefined))
    throw invalidArgument('queue', queue, 'set if and only if exchange is omitted')
  if (queue !== undefined && options.routingKey !== undefined)
    throw invalidArgument('routingKey', options.routingKey, 'left out, or given with an exchange')
  return {
    connect: async (world, role) => {
      if (role === 'from' && queue === undefined)
        throw invalidArgument('from', `exchange ${exchange}`, notAnExchange)
      const end = new RabbitEnd(world, url, options)
      await end.check()
      return end
    },
  }
}

/** A RabbitMQ queue or exchange as one end of a bridge. It reconnects after failures. */
class RabbitEnd implements BridgeEnd {
  readonly #world: World
  readonly #url: string
  readonly #options: RabbitOptions
  readonly #name: string
  /** The ids of the messages that RabbitMQ has returned, because no queue took them. */
  readonly #returned = new Set<unknown>()
  #link: Promise<RabbitLink> | undefined
  #isClosed = false
  /** The queue `NAME.refused`, on its own connection, so that a failure there does not redeliver every message. */
  #refusedEnd: RabbitEnd | undefined
  /** Refused messages move one at a time, because a returned one may have no id to tell it from the others. */
  readonly #refusedMoves = new InOrder()
  #sizeLimit = { bytes: Infinity, untilMs: 0 }

  constructor(world: World, url: string, options: RabbitOptions) {
    this.#world = world
    this.#url = url
    this.#options = options
    const { queue, exchange } = options
    this.#name = `${queue === undefined ? `exchange ${exchange}` : `queue ${queue}`} of RabbitMQ at ${withoutCredentials(url)}`
  }

  /** Throws `not-found` if the queue or exchange does not exist. */
  async check(): Promise<void> {
    const { queue, exchange } = this.#options
    const { channel } = await this.#currentLink()
    try {
      if (queue !== undefined) await channel.checkQueue(queue)
      if (exchange !== undefined) await channel.checkExchange(exchange)
    } catch (error) {
      await this.close()
      throw rabbitError(this.#name, error)
    }
  }

  async send(message: BridgedMessage): Promise<void> {
    const { queue, exchange = '', routingKey = message.header.subject ?? '' } = this.#options
    const { content, properties } = toRabbit(message, this.#world.clock.wallMs())
    this.#assertFits(content, { ...properties, routingKey: queue ?? routingKey })
    this.#returned.delete(message.id)
    await this.#publish(await this.#currentLink(), exchange, queue ?? routingKey, content, properties)
    const unrouted = 'could not route the message to any queue; check its bindings'
    if (this.#returned.delete(message.id)) throw refusal('unavailable', `${this.#name} ${unrouted}`)
  }

  async receive(take: Take, { concurrency, signal }: BridgeReceiveOptions): Promise<void> {
    const queue = this.#options.queue as string
    const inFlight = new Set<Promise<void>>()
    const pauses = new Backoff(this.#world.random, backoff)
    const untilMovesEnd = async (): Promise<void> => {
      while (inFlight.size > 0) await Promise.all(inFlight)
    }
    while (!signal.aborted) {
      // The messages of a lost connection are redelivered. Wait for them first, or `concurrency` would be exceeded.
      await untilMovesEnd()
      try {
        const link = await this.#currentLink()
        await link.channel.prefetch(concurrency)
        const { consumerTag } = await link.channel.consume(queue, (message) => {
          // The queue was deleted, or has moved to another node.
          if (message === null) return void link.close()
          const moving = this.#move(link, message, take, signal).finally(() => inFlight.delete(moving))
          inFlight.add(moving)
        })
        pauses.reset()
        await untilFired(anySignal([link.closed, signal]))
        if (signal.aborted) await link.channel.cancel(consumerTag)
      } catch (error) {
        const message = 'a queue bridge cannot consume from RabbitMQ; retrying'
        this.#world.logger.log('warn', message, { error: errorText(error) })
      }
      await pause(this.#world, pauses.nextMs(), signal)
    }
    await untilMovesEnd()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const link = await this.#link?.catch(() => undefined)
    await Promise.all([link?.close(), this.#refusedEnd?.close()])
  }

  async #move(link: RabbitLink, message: ConsumeMessage, take: Take, signal: AbortSignal): Promise<void> {
    try {
      try {
        await take(this.#toBridged(message), link.closed)
      } catch (error) {
        if (!isRefused(error)) throw error
        const reason = errorText(error).slice(0, 1_000)
        await withAnySignal([link.closed, signal], (either) => this.#moveToRefused(message, reason, either))
      }
      link.channel.ack(message)
    } catch (error) {
      // The message is not acknowledged, so RabbitMQ delivers it again after this connection ends.
      const text = 'a queue bridge could not store a message, so it stays in RabbitMQ'
      this.#world.logger.log('info', text, { error: errorText(error) })
    }
  }

  #toBridged(message: ConsumeMessage): BridgedMessage {
    try {
      return fromRabbit(message, this.#world.clock.wallMs(), () => randomId(this.#world))
    } catch (cause) {
      throw invalidArgument('headers', errorText(cause), 'serializable as JSON')
    }
  }

  /** Moves a message that cannot be stored to the queue `NAME.refused`. */
  async #moveToRefused(
    { content, properties }: ConsumeMessage,
    error: string,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted()
    const { logger } = this.#world
    const queue = `${this.#options.queue}.refused`
    const refusedEnd = (this.#refusedEnd ??= new RabbitEnd(this.#world, this.#url, { queue }))
    // Without `CC` and `BCC`, which would route the message to further queues.
    const { CC: _, BCC: __, ...headers } = properties.headers ?? {}
    // Drop the expiration so that the message stays, and the user id, which RabbitMQ checks against the sender.
    const { expiration: _ttl, userId: _user, ...others } = properties
    const options = { ...others, headers: { ...headers, 'althing-error': error } }
    const id: unknown = properties.messageId
    let isLogged = false
    const mayRepeat = (cause: unknown): boolean => {
      const failure =
        'could not move an invalid RabbitMQ message to the queue for rejected messages; it stays in its original queue'
      if (!isLogged) logger.log('warn', failure, { queue, id, error: errorText(cause) })
      isLogged = true
      return true
    }
    const attempt = async (): Promise<void> => {
      // Once its connection has ended, the message is redelivered, and would be moved twice.
      signal.throwIfAborted()
      await refusedEnd.#publishDeclaring(queue, content, options)
    }
    await this.#refusedMoves.run(() =>
      retry(this.#world, attempt, { timeoutMs: Infinity, backoff, mayRepeat, signal }),
    )
    const message = 'moved a RabbitMQ message that cannot be stored to a separate queue'
    logger.log('warn', message, { queue, id, error })
  }

  /** Publishes to a queue, and declares it only if it is missing: an operator may have given it other arguments. */
  async #publishDeclaring(queue: string, content: Buffer, options: Options.Publish): Promise<void> {
    const link = await this.#currentLink()
    for (;;) {
      this.#returned.clear()
      await this.#publish(link, '', queue, content, options)
      if (this.#returned.size === 0) return
      await link.channel.assertQueue(queue, { durable: true })
    }
  }

  /** Refuses oversized messages here. RabbitMQ would close the channel, which fails all others in flight too. */
  #assertFits(content: Buffer, fields: RabbitProperties & { readonly routingKey: string }): void {
    const { bytes, untilMs } = this.#sizeLimit
    if (content.length > bytes && this.#world.clock.monotonicMs() < untilMs)
      throw refusal('too-large', `the message has ${content.length} bytes, but RabbitMQ allows ${bytes}`)
    const names = Object.keys(fields.headers ?? {}).map((name) => ['the name of a header', name] as const)
    for (const [field, value] of [...Object.entries(fields), ...names])
      if (typeof value === 'string' && Buffer.byteLength(value) > maxShortTextBytes)
        throw invalidArgument(field, value, `at most ${maxShortTextBytes} bytes for RabbitMQ`)
  }

  async #publish(
    { channel }: RabbitLink,
    exchange: string,
    routingKey: string,
    content: Buffer,
    properties: Options.Publish,
  ): Promise<void> {
    const confirmed = Promise.withResolvers<void>()
    const options = { ...properties, mandatory: true, persistent: true }
    try {
      channel.publish(exchange, routingKey, content, options, (error: unknown) =>
        error === null ? confirmed.resolve() : confirmed.reject(rabbitError(this.#name, error)),
      )
    } catch (error) {
      // Headers may be too large for the protocol, or of a wrong type.
      if (error instanceof RangeError || error instanceof TypeError)
        throw invalidArgument('headers', errorText(error), 'serializable as AMQP headers')
      throw rabbitError(this.#name, error)
    }
    await confirmed.promise
  }

  async #currentLink(): Promise<RabbitLink> {
    if (this.#isClosed) throw refusal('closed', 'the RabbitMQ bridge was closed')
    const opening = (this.#link ??= this.#open())
    try {
      return await opening
    } catch (error) {
      if (this.#link === opening) this.#link = undefined
      throw error
    }
  }

  async #open(): Promise<RabbitLink> {
    const link = await openRabbitLink(this.#world, this.#url, this.#name)
    link.channel.on('return', ({ properties }) => this.#returned.add(properties.messageId))
    link.channel.on('error', (error: unknown) => {
      // The protocol has no other way to learn `max_message_size`.
      const [, bytes] = /larger than (?:configured )?max size (\d+)/.exec(errorText(error)) ?? []
      const untilMs = this.#world.clock.monotonicMs() + sizeLimitKeptMs
      if (bytes !== undefined) this.#sizeLimit = { bytes: Number(bytes), untilMs }
    })
    void untilFired(link.closed).then(() => {
      this.#link = undefined
    })
    return link
  }
}
