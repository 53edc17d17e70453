import { backoffMs } from '../../../core/base/backoff.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { KeptMessages } from '../kept-messages.ts'
import {
  policyViolation,
  abnormalClosure,
  closeCodes,
  maxInFlight,
  type OpenedFrame,
  type OpenFrame,
  protocolVersion,
  type ReceivedFrame,
  workerFrameFrom,
} from '../session-protocol.ts'
import { webSocketClass, webSurroundings } from './web-surroundings.ts'
import {
  SessionCloseEvent,
  SessionConnectionEvent,
  SessionMessageEvent,
  SessionRestartEvent,
} from './session-events.ts'

/** The subset of the WebSocket API that sessions use. The sockets of `ws`, Deno, Bun and browsers provide it. */
export interface PlainSocket {
  /** Sends a text message. */
  send(text: string): void
  /** Closes the WebSocket, with an optional close code and reason. */
  close(code?: number, reason?: string): void
  /** Adds a listener that is called when the connection opens or fails. */
  addEventListener(type: 'open' | 'error', listener: () => void): void
  /** Adds a listener for incoming messages. */
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
  /** Adds a listener that is called when the connection closes. */
  addEventListener(
    type: 'close',
    listener: (event: { readonly code: number; readonly reason: string }) => void,
  ): void
}

export interface SessionSocketOptions {
  /** The WebSocket subprotocols to request. */
  readonly protocols?: string | string[]
  /** The WebSocket class. Default: the global one. */
  readonly WebSocket?: new (
    url: string,
    protocols?: string | string[],
  ) => PlainSocket
}

export interface ClientSurroundings {
  readonly timers: { after(delayMs: number, callback: () => void): Timer }
  readonly random: { float(): number }
}

interface SessionSocketEvents {
  readonly open: Event
  readonly message: SessionMessageEvent
  readonly connection: SessionConnectionEvent
  readonly restart: SessionRestartEvent
  readonly failure: SessionMessageEvent
  readonly close: SessionCloseEvent
}

/** The limits on messages that the worker has not acknowledged, whether sent or still buffered. */
const maxUnreceived = { messages: 1_000, characters: 1_048_576 } as const
/** The values of `readyState`, as in WebSocket. */
const states = { opening: 0, open: 1, closing: 2, closed: 3 } as const
const reconnectBackoff = { minMs: 200, maxMs: 10_000 }
/** Opening can be slow, since a worker may have to wait for the previous owner's lease to expire. */
const openTimeoutMs = 30_000
const closeTimeoutMs = 10_000
/** Acknowledgements wait this long, so that one covers several messages. */
const receivedAfterMs = 50

const finalCodes: ReadonlySet<number> = new Set([
  closeCodes.ended,
  closeCodes.refused,
  closeCodes.replaced,
  policyViolation,
])

/**
 * A reconnecting WebSocket client for JSON messages. Within a session, no message is lost or duplicated. If
 * the session itself is lost, it fires `restart`.
 *
 * @example
 * ```ts
 * import { SessionSocket } from 'althing/client'
 *
 * const socket = new SessionSocket('wss://example.com/chat')
 * socket.onmessage = ({ data }) => console.log(data)
 * socket.send({ text: 'hello' })
 * ```
 */
export class SessionSocket extends EventTarget {
  /** Fired when the session has opened. */
  onopen: ((event: Event) => void) | null = null
  /** Fired for each JSON message from the server. */
  onmessage: ((event: SessionMessageEvent) => void) | null = null
  /** Fired when the underlying connection drops or returns. The session continues without losing messages. */
  onconnection: ((event: SessionConnectionEvent) => void) | null = null
  /** Fired when a new session replaces a lost one, because its worker crashed or the client was away too long. */
  onrestart: ((event: SessionRestartEvent) => void) | null = null
  /** Fired for a message on which the server's `receive` threw. It is not sent again. */
  onfailure: ((event: SessionMessageEvent) => void) | null = null
  /** Fired once, when the session has ended. */
  onclose: ((event: SessionCloseEvent) => void) | null = null
  readonly #url: string | (() => string | Promise<string>)
  readonly #options: SessionSocketOptions
  readonly #surroundings: ClientSurroundings
  #readyState: number = states.opening
  #socket: PlainSocket | undefined
  #isConnected = false
  #session: string | undefined
  #unacknowledged = new KeptMessages(maxUnreceived)
  /** The number of the last message sent on this connection. */
  #sent = 0
  /** The number of the last message from the worker, and of the last one that was acknowledged to it. */
  #received = 0
  #reportedReceived = 0
  /** The time over which the worker wants its clients to spread their reconnects. */
  #spreadMs = 0
  #connectFailures = 0
  /** The number of heartbeats since the last frame from the worker. */
  #silentBeats = 0
  #heartbeat: Timer | undefined
  #receivedTimer: Timer | undefined
  #reconnectTimer: Timer | undefined
  #closeTimer: Timer | undefined

  /** Connects to `url`. Pass a function to compute the URL before each connection, such as to refresh a token. */
  constructor(
    url: string | (() => string | Promise<string>),
    options: SessionSocketOptions = {},
    surroundings: ClientSurroundings = webSurroundings,
  ) {
    super()
    if (typeof url !== 'string' && typeof url !== 'function')
      throw invalidArgument('url', url, 'a URL, or a function that gives one')
    if (options.WebSocket === undefined && webSocketClass() === undefined)
      throw invalidArgument(
        'WebSocket',
        undefined,
        'a WebSocket class, such as the one from `ws`, because this runtime has none',
      )
    this.#url = url
    this.#options = options
    this.#surroundings = surroundings
    void this.#connect()
  }

  /** The session's state: 0 opening, 1 open (even while reconnecting), 2 closing, or 3 closed. */
  get readyState(): number {
    return this.#readyState
  }

  /** Whether the underlying WebSocket is connected now. */
  get isConnected(): boolean {
    return this.#isConnected
  }

  /** The total length, in characters, of messages that the server has not acknowledged. */
  get bufferedAmount(): number {
    return this.#unacknowledged.characters
  }

  /**
   * Sends a JSON value, buffering it while disconnected.
   * @throws `overloaded` if the buffer is full, `closed` after closing, or `invalid-argument` or `too-large`
   * for a bad message.
   */
  send(data: unknown): void {
    if (this.#readyState >= states.closing) throw refusal('closed', 'the session was closed')
    this.#unacknowledged.add(data)
    this.#pump()
  }

  /** Closes the session once the worker has received all sent messages. It is safe to call more than once. */
  close(): void {
    if (this.#readyState >= states.closing) return
    this.#readyState = states.closing
    const { timers } = this.#surroundings
    this.#armCloseTimeout()
    // As with WebSocket, the event is asynchronous, so a listener that is added after `close()` receives it.
    timers.after(0, () => {
      if (this.#session === undefined && this.#unacknowledged.characters === 0)
        this.#end(closeCodes.ended, '')
      else this.#pump()
    })
  }

  override addEventListener<Type extends keyof SessionSocketEvents>(
    type: Type,
    listener: (event: SessionSocketEvents[Type]) => void,
    options?: Parameters<EventTarget['addEventListener']>[2],
  ): void {
    super.addEventListener(type, listener as (event: Event) => void, options)
  }

  // Times out a close only while disconnected. A connected worker may be slow, and the heartbeat detects a dead one.
  #armCloseTimeout(): void {
    this.#closeTimer?.cancel()
    this.#closeTimer = this.#surroundings.timers.after(closeTimeoutMs, () => {
      if (!this.#isConnected) this.#end(abnormalClosure, 'no answer')
    })
  }

  async #connect(): Promise<void> {
    try {
      const url = typeof this.#url === 'string' ? this.#url : await this.#url()
      if (this.#readyState === states.closed) return
      const Socket =
        this.#options.WebSocket ?? (webSocketClass() as NonNullable<SessionSocketOptions['WebSocket']>)
      this.#attachSocket(new Socket(url, this.#options.protocols))
    } catch (error) {
      // A fixed URL that is invalid will never work, so do not retry.
      if (typeof this.#url === 'string') return this.#end(closeCodes.refused, String(error))
      this.#scheduleReconnect(abnormalClosure)
    }
  }

  #attachSocket(socket: PlainSocket): void {
    this.#socket = socket
    this.#silentBeats = 0
    this.#scheduleHeartbeat(openTimeoutMs)
    const isCurrent = (): boolean => this.#socket === socket
    const openFrame = (): OpenFrame => ({
      type: 'open',
      version: protocolVersion,
      session: this.#session,
      received: this.#received,
    })
    socket.addEventListener('open', () => {
      if (isCurrent()) socket.send(JSON.stringify(openFrame()))
    })
    socket.addEventListener('message', ({ data }) => {
      if (isCurrent()) this.#onFrame(data)
    })
    socket.addEventListener('error', () => {})
    socket.addEventListener('close', ({ code, reason }) => {
      if (isCurrent()) this.#onSocketClosed(code, reason)
    })
  }

  #onFrame(text: unknown): void {
    const frame = workerFrameFrom(text)
    if (frame === undefined) return this.#end(closeCodes.refused, 'the other side speaks another protocol')
    this.#silentBeats = 0
    if (frame.type === 'opened') return this.#onOpenedFrame(frame)
    if (frame.type === 'received') return this.#onReceivedFrame(frame)
    // A duplicate is ignored. After a gap, a new connection makes the worker resend.
    if (frame.number <= this.#received) return
    if (frame.number > this.#received + 1) return this.#drop()
    this.#received = frame.number
    this.#receivedTimer ??= this.#surroundings.timers.after(receivedAfterMs, () => this.#sendReceived())
    this.#emit(new SessionMessageEvent(frame.data), this.onmessage)
  }

  /** Resumes sending on a new connection. If the worker began a new session in place of ours, it fires `restart`. */
  #onOpenedFrame({ session, isNew, received, spreadMs, quietMs, failed }: OpenedFrame): void {
    const isRestart = isNew && this.#session !== undefined
    const lost = isRestart ? this.#unacknowledged.all.map((text) => parseExactJson(text)) : []
    if (isRestart) {
      this.#unacknowledged = new KeptMessages(maxUnreceived)
      this.#received = 0
    }
    this.#session = session
    this.#connectFailures = 0
    this.#spreadMs = spreadMs
    this.#reportedReceived = this.#received
    const failures = this.#dropAcknowledged(received, failed)
    this.#sent = this.#unacknowledged.received
    this.#scheduleHeartbeat(quietMs / 3)
    this.#isConnected = true
    if (this.#readyState === states.opening) {
      this.#readyState = states.open
      this.#emit(new Event('open'), this.onopen)
    }
    this.#emit(new SessionConnectionEvent(true), this.onconnection)
    if (isRestart) this.#emit(new SessionRestartEvent(lost), this.onrestart)
    for (const event of failures) this.#emit(event, this.onfailure)
    this.#pump()
  }

  #onReceivedFrame({ number, spreadMs, failed }: ReceivedFrame): void {
    this.#spreadMs = spreadMs ?? this.#spreadMs
    for (const event of this.#dropAcknowledged(number, failed)) this.#emit(event, this.onfailure)
    this.#pump()
  }

  #dropAcknowledged(number: number, failed: unknown): SessionMessageEvent[] {
    const kept = this.#unacknowledged
    const failedNumbers = Array.isArray(failed) ? failed.filter((each) => each <= number) : []
    // A failure that was reported before is no longer kept, and so has no text.
    const texts = failedNumbers.flatMap((each) => kept.textOf(each) || [])
    kept.acknowledge(number)
    return texts.map((text) => new SessionMessageEvent(parseExactJson(text), 'failure'))
  }

  /** Sends the buffered messages that fit in the in-flight window, and finishes a pending close. */
  #pump(): void {
    if (!this.#isConnected) return
    const kept = this.#unacknowledged
    let characters = 0
    for (let number = kept.received + 1; number <= kept.last; number++) {
      if (number - kept.received > maxInFlight.messages || characters > maxInFlight.characters) break
      characters += kept.textOf(number).length
      if (number <= this.#sent) continue
      this.#sent = number
      // Acknowledge first, or a fast exchange would fill the worker's buffer and leave no room for its reply.
      this.#sendReceived()
      this.#socket?.send(kept.frame(number))
    }
    if (this.#readyState === states.closing && kept.characters === 0) this.#end(closeCodes.ended, '')
  }

  #sendReceived(): void {
    this.#receivedTimer?.cancel()
    this.#receivedTimer = undefined
    if (!this.#isConnected || this.#reportedReceived === this.#received) return
    this.#reportedReceived = this.#received
    this.#socket?.send(JSON.stringify({ type: 'received', number: this.#received } satisfies ReceivedFrame))
  }

  /** Sends heartbeats, and drops the connection after three without a frame from the worker. */
  #scheduleHeartbeat(everyMs: number): void {
    this.#heartbeat?.cancel()
    this.#heartbeat = this.#surroundings.timers.after(everyMs, () => {
      this.#silentBeats++
      if (!this.#isConnected || this.#silentBeats > 3) return this.#drop()
      // The heartbeat is a repeated acknowledgement, so forget that it was sent.
      this.#reportedReceived = -1
      this.#sendReceived()
      this.#scheduleHeartbeat(everyMs)
    })
  }

  #drop(): void {
    const socket = this.#socket
    this.#socket = undefined
    socket?.close()
    this.#scheduleReconnect(abnormalClosure)
  }

  #onSocketClosed(code: number, reason: string): void {
    this.#socket = undefined
    if (finalCodes.has(code)) this.#end(code, reason)
    else this.#scheduleReconnect(code)
  }

  /** Reconnects at once if the session has moved, and otherwise with jitter and backoff. */
  #scheduleReconnect(code: number): void {
    if (this.#readyState === states.closed) return
    if (this.#readyState === states.closing && this.#isConnected) this.#armCloseTimeout()
    this.#disconnected()
    const { timers, random } = this.#surroundings
    const spreadMs = code === closeCodes.moved ? 0 : random.float() * this.#spreadMs
    const pauseMs =
      this.#connectFailures === 0 ? 0 : backoffMs(random, reconnectBackoff, this.#connectFailures - 1)
    this.#connectFailures++
    this.#reconnectTimer = timers.after(spreadMs + pauseMs, () => void this.#connect())
  }

  #disconnected(): void {
    this.#heartbeat?.cancel()
    this.#receivedTimer?.cancel()
    this.#receivedTimer = undefined
    const wasConnected = this.#isConnected
    this.#isConnected = false
    if (wasConnected) this.#emit(new SessionConnectionEvent(false), this.onconnection)
  }

  #end(code: number, reason: string): void {
    if (this.#readyState === states.closed) return
    this.#readyState = states.closed
    this.#closeTimer?.cancel()
    this.#reconnectTimer?.cancel()
    const socket = this.#socket
    this.#socket = undefined
    socket?.close(code === closeCodes.ended ? code : undefined)
    this.#disconnected()
    this.#emit(new SessionCloseEvent(code, reason), this.onclose)
  }

  #emit<Given extends Event>(event: Given, handler: ((event: Given) => void) | null): void {
    handler?.call(this, event)
    this.dispatchEvent(event)
  }
}
