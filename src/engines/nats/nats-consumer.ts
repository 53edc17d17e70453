import { AlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { natsError } from './nats-errors.ts'
import type { JetStreamManager, NatsConnection, NatsMessage } from './nats-library.ts'
import type { LogHandler } from './shared-log.ts'

const heartbeatMs = 1_000
/** After this much silence, the consumer or its connection counts as gone. */
const maxSilenceMs = 2_500
const nanoseconds = 1_000_000
/** The status of a heartbeat or a flow-control request. */
const controlStatus = 100

export interface NatsConsumerOptions {
  readonly world: World
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
  readonly stream: string
  readonly from: number
  readonly inbox: string
  readonly handler: LogHandler
  /** Called when the server has been silent for too long. */
  silent(): void
}

/**
 * Reads the stream through a push consumer, with heartbeats and flow control. The consumer numbers its messages, so
 * the next message or heartbeat reveals a loss. This reader then ends, and the `LogReader` starts another.
 */
export class NatsConsumer {
  readonly #options: NatsConsumerOptions
  #subscription: { unsubscribe(): void } | undefined
  #consumer: string | undefined
  #timer: Timer | undefined
  /** The consumer's own number of the last message. */
  #delivered = 0
  #isOver = false

  constructor(options: NatsConsumerOptions) {
    this.#options = options
  }

  start(): void {
    const { connection, manager, stream, from, inbox, handler } = this.#options
    try {
      this.#subscription = connection.subscribe(inbox, {
        callback: (error, message) => {
          if (this.#isOver) return
          if (error !== null) this.end(natsError(error))
          else this.#receive(message)
        },
      })
    } catch (error) {
      this.#options.world.timers.immediate(() => this.end(natsError(error)))
      return
    }
    this.#restartSilenceTimer()
    manager.consumers
      .add(stream, {
        deliver_subject: inbox,
        deliver_policy: 'by_start_sequence',
        opt_start_seq: from,
        ack_policy: 'none',
        replay_policy: 'instant',
        max_deliver: 1,
        flow_control: true,
        idle_heartbeat: heartbeatMs * nanoseconds,
        mem_storage: true,
        num_replicas: 1,
      })
      .then(
        ({ name }) => {
          this.#consumer = name
          if (this.#isOver) this.#remove()
          else handler.following()
        },
        (error: unknown) => this.end(natsError(error)),
      )
  }

  stop(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#timer?.cancel()
    try {
      this.#subscription?.unsubscribe()
    } catch {
      // The connection is closed, and the subscription with it.
    }
    this.#remove()
  }

  end(error: AlthingError): void {
    if (this.#isOver) return
    this.stop()
    this.#options.handler.ended(error)
  }

  #receive(message: NatsMessage): void {
    this.#restartSilenceTimer()
    const { headers, reply, data } = message
    if (headers?.code === controlStatus) return this.#control(headers, reply)
    const position = positionIn(reply)
    if (position === undefined) return
    if (position.delivered !== this.#delivered + 1) return this.end(lostMessage())
    this.#delivered = position.delivered
    this.#options.handler.message({ sequence: position.sequence, timeMs: position.timeMs, data })
  }

  #control(headers: NonNullable<NatsMessage['headers']>, reply: string | undefined): void {
    // Answer a flow-control request, or the subject that a stalled consumer names.
    const answerTo = reply !== undefined && reply !== '' ? reply : headers.get('Nats-Consumer-Stalled')
    if (answerTo !== '') this.#options.connection.publish(answerTo)
    const delivered = headers.get('Nats-Last-Consumer')
    if (delivered !== '' && Number(delivered) > this.#delivered) this.end(lostMessage())
  }

  #restartSilenceTimer(): void {
    this.#timer?.cancel()
    const { timers } = this.#options.world
    // If this process was the one that stalled, the heartbeats are still in its socket.
    const timer = timers.after(maxSilenceMs, () => timers.immediate(giveUp))
    this.#timer = timer
    const giveUp = (): void => {
      if (this.#isOver || this.#timer !== timer) return
      this.end(
        new AlthingError('unavailable', 'the NATS stream has sent no messages or heartbeats for too long'),
      )
      this.#options.silent()
    }
  }

  /** Deletes the consumer. The server would also do so after a while without a reader. */
  #remove(): void {
    const { connection, manager, stream } = this.#options
    if (this.#consumer === undefined || connection.isClosed()) return
    manager.consumers.delete(stream, this.#consumer).catch(() => undefined)
  }
}

/**
 * Parses `$JS.ACK.<stream>.<consumer>.<deliveries>.<sequence>.<delivered>.<nanoseconds>.<pending>`. Newer servers put
 * the domain and the account before the stream.
 */
function positionIn(
  subject: string | undefined,
): { readonly sequence: number; readonly delivered: number; readonly timeMs: number } | undefined {
  const parts = subject?.split('.') ?? []
  if (parts[0] !== '$JS' || parts[1] !== 'ACK' || parts.length < 9) return undefined
  // The index of `<sequence>`. Dropping three digits keeps the nanoseconds within a number's precision.
  const at = parts.length === 9 ? 5 : 7
  const timeMs = Math.floor(Number((parts[at + 2] ?? '').slice(0, -3)) / 1_000)
  const sequence = Number(parts[at])
  const delivered = Number(parts[at + 1])
  return Number.isSafeInteger(sequence) && Number.isSafeInteger(delivered) && timeMs > 0
    ? { sequence, delivered, timeMs }
    : undefined
}

function lostMessage(): AlthingError {
  return new AlthingError('unavailable', 'a message from the NATS stream was lost in transit')
}
