// Opens and closes connections to RabbitMQ with `amqplib`, and translates that library's errors.
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import { errorText } from '../../core/base/error-text.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { loadOptionalPackage } from '../../core/contracts/optional-package.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

type Library = Pick<typeof import('amqplib'), 'connect'>

const connectTimeoutMs = 10_000
const closeTimeoutMs = 2_000

/** A connection to RabbitMQ with one channel, which confirms each published message. Any failure ends it. */
export interface RabbitLink {
  readonly channel: ConfirmChannel
  /** Fires when the connection has ended. */
  readonly closed: AbortSignal
  close(): Promise<void>
}

export async function openRabbitLink(
  world: Pick<World, 'timers' | 'logger'>,
  url: string,
  name: string,
): Promise<RabbitLink> {
  const library = await loadOptionalPackage<Library>(
    'amqplib',
    '2.4.4',
    'the bridge to RabbitMQ',
    async () => (await import('amqplib')) as unknown as Library,
  )
  const closed = new AbortController()
  const socketOptions = {
    noDelay: true,
    // Where heartbeats are off, a consumer would never notice a dropped connection.
    keepAlive: true,
    keepAliveDelay: 30_000,
    timeout: connectTimeoutMs,
    clientProperties: { connection_name: 'althing bridge' },
  }
  const warn = (message: string, reason: string): void => world.logger.log('warn', message, { name, reason })
  let connection: ChannelModel | undefined
  const close = async (): Promise<void> => {
    if (connection !== undefined) await closeConnection(world, connection)
  }
  try {
    connection = await library.connect(url, socketOptions)
    connection.on('error', () => {})
    connection.on('blocked', (reason) =>
      warn('RabbitMQ has blocked publishing until its resource alarm clears', reason),
    )
    connection.on('close', () => closed.abort())
    const channel = await connection.createConfirmChannel()
    // Some reasons, such as `consumer_timeout`, reach no call, so they are logged here.
    channel.on('error', (error) =>
      warn('RabbitMQ closed the channel of a queue bridge; the bridge will reconnect', errorText(error)),
    )
    channel.on('close', () => {
      closed.abort()
      void close()
    })
    return { channel, closed: closed.signal, close }
  } catch (error) {
    await close()
    throw rabbitError(name, error)
  }
}

async function closeConnection(world: Pick<World, 'timers'>, connection: ChannelModel): Promise<void> {
  // This rejects if the connection is already closed.
  await settledWithin(world, connection.close(), closeTimeoutMs)
  // A broker that hangs does not answer. Destroying the socket with an error ends all calls that wait for it.
  const { stream } = connection.connection as { readonly stream?: { destroy(error: Error): void } }
  stream?.destroy(new Error('the RabbitMQ bridge was closed'))
}

/** Translates an error of `amqplib`. `name` describes the queue or exchange. */
export function rabbitError(name: string, cause: unknown): AlthingError {
  const { code } = cause as { readonly code?: unknown }
  const text = errorText(cause)
  const options = { cause, outcome: 'unknown' } as const
  // AMQP's reply codes, which resemble HTTP's.
  if (code === 404) return new AlthingError('not-found', `${name} does not exist: ${text}`, options)
  if (code === 403)
    return new AlthingError('permission-denied', `${name} refuses this user: ${text}`, options)
  // The library reports a refused login only as text.
  if (/\b(?:ACCESS[-_]REFUSED|NOT[-_]ALLOWED)\b/.test(text))
    return new AlthingError('unauthenticated', `${name} refuses the connection: ${text}`, options)
  return new AlthingError('unavailable', `${name} cannot be reached: ${text}`, options)
}
