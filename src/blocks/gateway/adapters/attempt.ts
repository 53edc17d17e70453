import type { Socket } from 'node:net'
import { errorText } from '../../../core/base/error-text.ts'
import type { Timers } from '../../../core/contracts/world.ts'
import { headText, UnfitHeadError } from './http-message-head.ts'
import type { ConnectionUser, InstanceConnection } from './connection.ts'
import type { ConnectionWaiter, Instance } from './instances.ts'
import { WaitTimer } from './wait-timer.ts'
import { ReplyError, type ReplyHead } from './http-reply-parser.ts'

export interface AttemptBounds {
  readonly connectTimeoutMs: number
  readonly replyTimeoutMs: number
}

/** The timeouts of an attempt, with the handler's own reply timeout if it set one. */
export function boundsFor(
  { replyTimeoutMs }: { readonly replyTimeoutMs?: number },
  bounds: AttemptBounds,
): AttemptBounds {
  return replyTimeoutMs === undefined ? bounds : { ...bounds, replyTimeoutMs }
}

export interface AttemptHead {
  readonly method: string
  readonly path: string
  /** Alternating names and values. */
  readonly headers: readonly string[]
  /** Whether the body uses chunked encoding. `headers` must say so too. */
  readonly isChunked: boolean
}

// The events of an attempt. Any number of `informed` comes first, and then one of `replied`, `switched` and `failed`.
// After `replied` come any number of `body`, and then `completed` or `failed`.
export interface AttemptEvents {
  /** An informational (1xx) reply before the final one. */
  informed(reply: ReplyHead): void
  replied(reply: ReplyHead): void
  /** `isLast` means that `completed` follows at once. */
  body(chunk: Buffer, isLast: boolean): void
  /** All bytes received so far have been delivered, and more of the reply is expected. */
  awaiting(): void
  /** `trailers` holds alternating names and values. */
  completed(trailers: readonly string[]): void
  /** The instance has switched to another protocol. */
  switched(reply: ReplyHead, socket: Socket, early: Buffer): void
  failed(error: Error): void
}

/** The sender of a request body that is streamed rather than buffered. */
export interface BodySource {
  /** The instance is ready for more data. */
  drained(): void
  /** The instance will take no more data. Called once. */
  closed(): void
}

/** A request target: visible characters only, since a space would end it. */
const targetPattern = /^[!-~\x80-\xff]+$/

/** One HTTP request from the gateway to one instance. Enforces the timeouts, and tracks whether it was sent. */
export class Attempt implements ConnectionUser, ConnectionWaiter {
  /** True once the connection is up. Before that, the instance cannot have seen the request. */
  wasSent = false
  /** True if the connection served an earlier request, so the instance may just have closed it as idle. */
  isOnReused = false
  /** The sender of a streamed body. */
  source: BodySource | undefined
  readonly #instance: Instance
  readonly #head: AttemptHead
  readonly #bounds: AttemptBounds
  readonly #waitTimer: WaitTimer
  readonly #events: AttemptEvents
  #connection: InstanceConnection | undefined
  /** Data that is not written yet. The head is held, so that it goes out with the start of the body. */
  #unsent: (string | Buffer)[]
  /** True once `end` was called. */
  #isRequestComplete = false
  #switched: ReplyHead | undefined
  /** True once the reply has begun, or is no longer awaited. */
  #isWaitOver = false

  /** Starts the attempt, or throws {@link UnfitHeadError}. An upgrade (`canSwitch`) gets a connection of its own. */
  constructor(
    instance: Instance,
    head: AttemptHead,
    bounds: AttemptBounds,
    timers: Timers,
    events: AttemptEvents,
    canSwitch = false,
  ) {
    this.#unsent = [textOf(head)]
    this.#instance = instance
    this.#head = head
    this.#bounds = bounds
    this.#events = events
    this.#waitTimer = new WaitTimer(timers)
    const connection = canSwitch ? instance.open() : instance.take(this)
    if (connection === undefined) this.#startTimeout('free connection', bounds.replyTimeoutMs)
    else this.#use(connection)
  }

  /** If true, wait for `drained` before writing more. */
  get needsDrain(): boolean {
    return this.#connection === undefined || this.#connection.socket.writableNeedDrain
  }

  /** Writes a part of the body. Returns false if the caller should wait for `drained`. */
  write(chunk: Buffer): boolean {
    if (chunk.length === 0) return !this.needsDrain
    this.#holdBody(chunk)
    this.#flush()
    return !this.needsDrain
  }

  /** Ends the request. `trailers` are sent only after a chunked body. */
  end(rest?: Buffer, trailers: readonly (readonly [string, string])[] = []): void {
    this.#isRequestComplete = true
    if (rest !== undefined && rest.length > 0) this.#holdBody(rest)
    if (this.#head.isChunked)
      this.#unsent.push(`0\r\n${trailers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`)
    this.#flush()
    this.awaitInstance()
  }

  pause(): void {
    this.#connection?.socket.pause()
  }

  resume(): void {
    this.#connection?.socket.resume()
  }

  /** Starts the reply timeout: the instance has the whole request, or has stopped reading it. */
  awaitInstance(): void {
    if (this.wasSent && !this.#isWaitOver) this.#startTimeout('reply', this.#bounds.replyTimeoutMs)
  }

  /** Stops the reply timeout while the gateway waits for more of the client's body. */
  awaitClient(): void {
    if (this.wasSent) this.#waitTimer.stop()
  }

  /** Fails the attempt with a timeout if the signal fires before the reply begins. */
  callOffAt(signal: AbortSignal | undefined): void {
    signal?.addEventListener('abort', () => this.#timeOut(errorText(signal.reason)), { once: true })
  }

  /** Cancels the attempt without any further events. Has no effect once it has finished. */
  abort(): void {
    this.#instance.forget(this)
    this.#connection?.destroy()
    this.#finish()
  }

  /** The pool calls this with a free connection. The connection then calls the methods below. */
  assigned(connection: InstanceConnection): void {
    this.#waitTimer.stop()
    this.#use(connection)
    this.#flush()
    if (this.#isRequestComplete) this.awaitInstance()
    else if (!this.needsDrain) this.source?.drained()
  }

  connected(): void {
    this.wasSent = true
    this.#waitTimer.stop()
    if (this.#isRequestComplete || this.needsDrain) this.awaitInstance()
  }

  drained(): void {
    if (this.#isRequestComplete) this.awaitInstance()
    else this.source?.drained()
  }

  informed(reply: ReplyHead): void {
    this.#events.informed(reply)
  }

  switched(reply: ReplyHead): void {
    this.#switched = reply
  }

  takeOver(socket: Socket, early: Buffer): void {
    this.#finish()
    this.#events.switched(this.#switched as ReplyHead, socket, early)
  }

  replied(reply: ReplyHead): void {
    this.#isWaitOver = true
    this.#waitTimer.stop()
    this.#events.replied(reply)
  }

  body(bytes: Buffer, isLast: boolean): void {
    this.#events.body(Buffer.from(bytes), isLast)
  }

  awaiting(): void {
    if (this.#isWaitOver) this.#events.awaiting()
  }

  completed(trailers: readonly string[]): void {
    // The instance replied before the body was complete, so the connection cannot be reused.
    if (!this.#isRequestComplete) this.#connection?.destroy()
    this.#finish()
    this.#events.completed(trailers)
  }

  broke(error: Error): void {
    this.#finish()
    this.#events.failed(error)
  }

  #use(connection: InstanceConnection): void {
    this.#connection = connection
    this.isOnReused = connection.isReused
    connection.use(this, this.#head.method)
    if (connection.socket.connecting) this.#startTimeout('connection', this.#bounds.connectTimeoutMs)
    else this.wasSent = true
  }

  #startTimeout(what: string, ms: number): void {
    this.#waitTimer.start(ms, () => this.#timeOut(`no ${what} within ${ms} ms`))
  }

  #holdBody(chunk: Buffer): void {
    if (this.#head.isChunked) this.#unsent.push(`${chunk.length.toString(16)}\r\n`, chunk, '\r\n')
    else this.#unsent.push(chunk)
  }

  #flush(): void {
    const socket = this.#connection?.socket
    if (socket === undefined) return
    const parts = this.#unsent
    this.#unsent = []
    if (parts.length > 1) socket.cork()
    for (const part of parts) socket.write(part as string, 'latin1')
    if (parts.length > 1) socket.uncork()
  }

  #finish(): void {
    this.#isWaitOver = true
    // The connection may serve another request from now on.
    this.#connection = undefined
    this.#waitTimer.stop()
    const { source } = this
    this.source = undefined
    source?.closed()
  }

  #timeOut(message: string): void {
    if (this.#isWaitOver) return
    this.abort()
    this.#events.failed(new ReplyError('ETIMEDOUT', message))
  }
}

function textOf({ method, path, headers }: AttemptHead): string {
  if (!targetPattern.test(path)) throw new UnfitHeadError('the request target is not valid in HTTP/1.1')
  return `${headText(`${method} ${path} HTTP/1.1`, headers)}\r\n`
}
