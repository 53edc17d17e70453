import type { Socket } from 'node:net'
import { errorText } from '../../../core/base/error-text.ts'
import type { Timers } from '../../../core/contracts/world.ts'
import { headText, UnfitHeadError } from './http-message-head.ts'
import type { ConnectionUser, InstanceConnection } from './connection.ts'
import type { ConnectionWaiter, Instance } from './instances.ts'
import { WaitTimer } from './wait-timer.ts'
import type { ReplyHead } from './http-reply-parser.ts'

export interface AttemptBounds {
  readonly connectTimeoutMs: number
  readonly replyTimeoutMs: number
}

/** The bounds of an attempt to which the handler may have given a time of its own. */
export function boundsFor(
  { replyTimeoutMs }: { readonly replyTimeoutMs?: number },
  bounds: AttemptBounds,
): AttemptBounds {
  return replyTimeoutMs === undefined ? bounds : { ...bounds, replyTimeoutMs }
}

export interface AttemptHead {
  readonly method: string
  readonly path: string
  /** Names and values in turn. */
  readonly headers: readonly string[]
  /** The body is sent in chunks, as a field among `headers` says. */
  readonly isChunked: boolean
}

/** Called in this order: `informed`*, then one of `replied`, `switched` and `failed`. After `replied`: `body`* and `completed`, or `failed`. */
export interface AttemptEvents {
  /** A 1xx before the reply proper. */
  informed(reply: ReplyHead): void
  replied(reply: ReplyHead): void
  /** `isLast`: `completed` follows at once. */
  body(chunk: Buffer, isLast: boolean): void
  /** All that has come was told, and the reply goes on. */
  awaiting(): void
  /** `trailers`: names and values in turn. */
  completed(trailers: readonly string[]): void
  /** The instance speaks another protocol from here on. */
  switched(reply: ReplyHead, socket: Socket, early: Buffer): void
  failed(error: Error): void
}

/** Who sends a body that does not fit into memory. */
export interface BodySource {
  /** The instance takes more again. */
  drained(): void
  /** It takes no more, ever. Called once. */
  closed(): void
}

/** An error of this side's own, named by a code as the system's are. */
export class AttemptError extends Error {
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/** Ends at the blank that follows it. */
const wordPattern = /^[!-~\x80-\xff]+$/

/** One request to one instance: when it takes too long, and whether the instance can have seen it. */
export class Attempt implements ConnectionUser, ConnectionWaiter {
  /** The connection is up. Before that the instance cannot have seen anything. */
  wasSent = false
  /** The connection had served a request before: the instance may have closed it just now. */
  isOnReused = false
  /** Where a long body comes from. */
  source: BodySource | undefined
  readonly #instance: Instance
  readonly #head: AttemptHead
  readonly #bounds: AttemptBounds
  readonly #waitTimer: WaitTimer
  readonly #events: AttemptEvents
  #connection: InstanceConnection | undefined
  /** What waits for a connection. The head goes out with the beginning of the body. */
  #held: (string | Buffer)[]
  /** The instance has been given all of the request. */
  #isWhole = false
  #switched: ReplyHead | undefined
  /** The reply has begun, or none will be waited for. */
  #isOver = false

  /** Throws an {@link UnfitHeadError}. `canSwitch`: the instance may answer that it speaks another protocol. */
  constructor(
    instance: Instance,
    head: AttemptHead,
    bounds: AttemptBounds,
    timers: Timers,
    events: AttemptEvents,
    canSwitch = false,
  ) {
    this.#held = [textOf(head)]
    this.#instance = instance
    this.#head = head
    this.#bounds = bounds
    this.#events = events
    this.#waitTimer = new WaitTimer(timers)
    const connection = canSwitch ? instance.open() : instance.take(this)
    if (connection === undefined) this.#await('free connection', bounds.replyTimeoutMs)
    else this.#use(connection)
  }

  /** Wait for `drained` before you write more. */
  get needsDrain(): boolean {
    return this.#connection === undefined || this.#connection.socket.writableNeedDrain
  }

  /** False: see {@link needsDrain}. */
  write(chunk: Buffer): boolean {
    if (chunk.length === 0) return !this.needsDrain
    if (this.#head.isChunked) this.#held.push(`${chunk.length.toString(16)}\r\n`, chunk, '\r\n')
    else this.#held.push(chunk)
    this.#flush()
    return !this.needsDrain
  }

  /** `trailers`: fields after a body in chunks. */
  end(rest?: Buffer, trailers: readonly (readonly [string, string])[] = []): void {
    this.#isWhole = true
    if (rest !== undefined && rest.length > 0) {
      if (this.#head.isChunked) this.#held.push(`${rest.length.toString(16)}\r\n`, rest, '\r\n')
      else this.#held.push(rest)
    }
    if (this.#head.isChunked)
      this.#held.push(`0\r\n${trailers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`)
    this.#flush()
    this.awaitInstance()
  }

  pause(): void {
    this.#connection?.socket.pause()
  }

  resume(): void {
    this.#connection?.socket.resume()
  }

  /** It is the instance's turn: it has all, or takes no more for now. */
  awaitInstance(): void {
    if (this.wasSent && !this.#isOver) this.#await('reply', this.#bounds.replyTimeoutMs)
  }

  /** It is the client's turn. */
  awaitClient(): void {
    if (this.wasSent) this.#waitTimer.stop()
  }

  /** It times out when the signal fires before its reply. */
  callOffAt(signal: AbortSignal | undefined): void {
    signal?.addEventListener('abort', () => this.#timeOut(errorText(signal.reason)), { once: true })
  }

  /** Nothing is told of it any more. No effect once it is over. */
  abort(): void {
    this.#instance.forget(this)
    this.#connection?.destroy()
    this.#finish()
  }

  assigned(connection: InstanceConnection): void {
    this.#waitTimer.stop()
    this.#use(connection)
    this.#flush()
    if (this.#isWhole) this.awaitInstance()
    else if (!this.needsDrain) this.source?.drained()
  }

  connected(): void {
    this.wasSent = true
    this.#waitTimer.stop()
    if (this.#isWhole || this.needsDrain) this.awaitInstance()
  }

  drained(): void {
    if (this.#isWhole) this.awaitInstance()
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
    this.#isOver = true
    this.#waitTimer.stop()
    this.#events.replied(reply)
  }

  body(bytes: Buffer, isLast: boolean): void {
    this.#events.body(Buffer.from(bytes), isLast)
  }

  awaiting(): void {
    if (this.#isOver) this.#events.awaiting()
  }

  completed(trailers: readonly string[]): void {
    // The instance has answered without all of the body: it needs no more, and the connection is of no use.
    if (!this.#isWhole) this.#connection?.destroy()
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
    if (connection.socket.connecting) this.#await('connection', this.#bounds.connectTimeoutMs)
    else this.wasSent = true
  }

  #await(what: string, ms: number): void {
    this.#waitTimer.start(ms, () => this.#timeOut(`no ${what} within ${ms} ms`))
  }

  #flush(): void {
    const socket = this.#connection?.socket
    if (socket === undefined) return
    const parts = this.#held
    this.#held = []
    if (parts.length > 1) socket.cork()
    for (const part of parts) socket.write(part as string, 'latin1')
    if (parts.length > 1) socket.uncork()
  }

  #finish(): void {
    this.#isOver = true
    // It may serve another request from now on.
    this.#connection = undefined
    this.#waitTimer.stop()
    const { source } = this
    this.source = undefined
    source?.closed()
  }

  #timeOut(message: string): void {
    if (this.#isOver) return
    this.abort()
    this.#events.failed(new AttemptError('ETIMEDOUT', message))
  }
}

function textOf({ method, path, headers }: AttemptHead): string {
  if (!wordPattern.test(path)) throw new UnfitHeadError('the request target is not valid in HTTP/1.1')
  return `${headText(`${method} ${path} HTTP/1.1`, headers)}\r\n`
}
