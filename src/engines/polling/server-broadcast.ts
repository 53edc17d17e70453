import { randomId } from '../../core/block/names.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { Broadcast, CallOptions, StoreCapabilities } from '../../core/contracts/store.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { withDeadline } from '../../cluster/store/deadline.ts'
import { assertMessageFits } from '../../cluster/store/message-size.ts'
import { BatchQueue } from './batch-queue.ts'
import type { Calls } from './calls.ts'
import type { Batches, Outgoing, ServerConnection } from './server.ts'
import { ServerListener } from './server-listener.ts'

export interface ServerBroadcastParts<Call, Answer> {
  readonly calls: Calls<Call, Answer>
  readonly connection: ServerConnection<Call, Answer>
  readonly broadcasts: Batches<Outgoing, unknown, Call, Answer>
  readonly capabilities: StoreCapabilities
  readonly scope?: string | undefined
}

/** The first byte of each message says what kind it is. */
const kinds = { message: 0, echo: 1 } as const
const echoEveryMs = 10_000
const maxEchoMs = 2_500

/**
 * Sends messages through the server, to all listening clients or to one. A listener first sends itself an echo, and
 * repeats that every 10 s. Only an echo reveals a dead connection, or a pooler that gives each statement another
 * session.
 */
export class ServerBroadcast<Call, Answer> implements Broadcast {
  readonly address: string
  readonly scope: string | undefined
  readonly #parts: ServerBroadcastParts<Call, Answer>
  readonly #waiting: BatchQueue<Outgoing, unknown, Call, Answer>
  readonly #listener: ServerListener
  readonly #listeners = new Set<(message: Uint8Array) => void>()
  readonly #echo: Uint8Array
  #echoTimer: Timer | undefined
  #listening = Promise.withResolvers<void>()
  #isListening = false
  #lastError: AlthingError | undefined
  #isClosed = false

  constructor(parts: ServerBroadcastParts<Call, Answer>) {
    const { calls, connection, broadcasts } = parts
    this.#parts = parts
    this.scope = parts.scope
    this.address = randomId(calls.world, 16)
    this.#echo = framed(kinds.echo, Buffer.from(this.address, 'hex'))
    this.#waiting = new BatchQueue(calls, sentOnce(broadcasts), { isMutation: true, maxSent: 1 })
    this.#listener = new ServerListener(
      calls.world,
      (events) => connection.listen('broadcasts', events, this.address),
      {
        listening: () => this.#askForEcho(),
        heard: (message) => this.#hear(message),
        broken: () => this.#onConnectionLost(),
      },
    )
  }

  async send(
    message: Uint8Array,
    { to, ...options }: CallOptions & Partial<Pick<Outgoing, 'to'>> = {},
  ): Promise<void> {
    if (to !== undefined && !/^[0-9a-f]{32}$/.test(to))
      throw invalidArgument('to', to, "a client's broadcast address")
    assertMessageFits(message, this.#parts.capabilities)
    await this.#waiting.submit({ bytes: framed(kinds.message, message), to }, options)
  }

  async listen(hear: (message: Uint8Array) => void, options: CallOptions = {}): Promise<() => void> {
    if (this.#isClosed) throw closedError()
    const { world, timeoutMs } = this.#parts.calls
    const listener = (message: Uint8Array): void => hear(message)
    const stop = (): void => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) this.#stop()
    }
    this.#listeners.add(listener)
    this.#listener.start()
    const bound = {
      timeoutMs: options.timeoutMs ?? timeoutMs,
      outcome: () => undefined,
      lastError: () => this.#lastError,
      abandoned: stop,
    }
    await withDeadline<void>(world, options, bound, ({ resolve, reject }) => {
      this.#listening.promise.then(resolve, reject)
    })
    return stop
  }

  close(): void {
    this.#isClosed = true
    this.#listening.promise.catch(() => undefined)
    this.#listening.reject(closedError())
    this.#listeners.clear()
    this.#stop()
    this.#waiting.close()
  }

  #stop(): void {
    this.#listener.stop()
    this.#resetListening()
  }

  /** Starts a new wait for an echo. Callers that still await the first echo keep waiting. */
  #resetListening(): void {
    this.#echoTimer?.cancel()
    if (this.#isListening) this.#listening = Promise.withResolvers()
    this.#isListening = false
  }

  #onConnectionLost(): void {
    const { calls, connection } = this.#parts
    if (this.#isListening)
      calls.world.logger.log(
        'warn',
        'lost the connection that receives bus messages; messages sent before it reconnects are missed',
        { store: connection.name },
      )
    this.#resetListening()
  }

  #askForEcho(): void {
    let isUnsent = this.#parts.connection.isFull === true
    this.#waiting
      .submit({ bytes: this.#echo, to: this.address }, { timeoutMs: maxEchoMs })
      .then(() => (isUnsent = false))
      .catch(() => undefined)
    this.#echoTimer?.cancel()
    this.#echoTimer = this.#parts.calls.world.timers.after(maxEchoMs, () => {
      // An echo that could not be sent says nothing about the listener.
      if (isUnsent) return this.#askForEcho()
      this.#lastError = new AlthingError(
        'unavailable',
        'the server delivers no notifications on this connection; a connection pooler must use session pooling (pool_mode = session)',
      )
      this.#onConnectionLost()
      this.#listener.distrust()
    })
  }

  #hear(message: Uint8Array): void {
    if (message[0] === kinds.message) {
      const content = message.subarray(1)
      for (const hear of this.#listeners) hear(content)
    } else if (Buffer.compare(message, this.#echo) === 0) {
      this.#isListening = true
      this.#lastError = undefined
      this.#listening.resolve()
      this.#echoTimer?.cancel()
      this.#echoTimer = this.#parts.calls.world.timers.after(echoEveryMs, () => this.#askForEcho())
    }
  }
}

function framed(kind: number, content: Uint8Array): Uint8Array {
  const message = new Uint8Array(content.length + 1)
  message[0] = kind
  message.set(content, 1)
  return message
}

/** The server cannot recognize a retry, so a batch that may have been delivered is not sent again. */
function sentOnce<Call, Answer>(
  batches: Batches<Outgoing, unknown, Call, Answer>,
): Batches<Outgoing, unknown, Call, Answer> {
  return {
    ...batches,
    callOf: (messages, number, isRepeat) => {
      if (isRepeat)
        throw new AlthingError('timeout', 'the connection was lost before the server had answered')
      return batches.callOf(messages, number, isRepeat)
    },
  }
}
