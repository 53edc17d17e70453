import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import type { CallerOrigin } from '../../../../access/access-control.ts'
import type { Timer, World } from '../../../../contracts/world.ts'
import { frame, MessageReader, statusText, timeoutMsOf } from './framing.ts'
import { type GrpcCode, GrpcError, grpcCodes } from './grpc-error.ts'

/** What the calls of one server share. */
export interface CallHost {
  readonly world: World
  readonly messageBytesMax: number
  /** Bytes of unread requests that may still be held. */
  roomBytes: number
}

const responseHeaders = { ':status': 200, 'content-type': 'application/grpc', 'grpc-accept-encoding': 'gzip' }
const okTrailers = { 'grpc-status': '0' }
const withTrailers = { waitForTrailers: true, sendDate: false }
const withoutBody = { endStream: true, sendDate: false }
/** A timer holds no more than 2^31 ms. A client that waits longer cancels by itself. */
const timedMsMax = 2 ** 31 - 1

function ignore(): void {}

/** One call, in bytes: messages in, messages out, and a status at the end. */
export class GrpcCall {
  readonly origin: CallerOrigin
  readonly #host: CallHost
  readonly #stream: ServerHttp2Stream
  readonly #headers: IncomingHttpHeaders
  readonly #reader: MessageReader
  #deadlineMs: number | undefined
  #timer: Timer | undefined
  #abort: AbortController | undefined
  #wake: (() => void) | undefined
  #drained: Promise<void> | undefined
  #releaseSenders: (() => void) | undefined
  #chargedBytes = 0
  #isInputOver = false
  #isEnded = false
  #outcome: GrpcCode | 'ok' = 'canceled'

  constructor(host: CallHost, stream: ServerHttp2Stream, headers: IncomingHttpHeaders, origin: CallerOrigin) {
    this.origin = origin
    this.#host = host
    this.#stream = stream
    this.#headers = headers
    this.#reader = new MessageReader(host.messageBytesMax, this.metadata('grpc-encoding'))
    stream.on('error', ignore)
    stream.on('close', () => this.#release())
    stream.on('data', (chunk: Buffer) => this.#take(chunk))
    stream.on('end', () => {
      this.#isInputOver = true
      this.#wake?.()
    })
  }

  /** Fires when the call is over: answered, cancelled, past its deadline, or cut off. */
  get signal(): AbortSignal {
    this.#abort ??= new AbortController()
    if (this.#isEnded) this.#abort.abort()
    return this.#abort.signal
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Of a call that is over. */
  get outcome(): GrpcCode | 'ok' {
    return this.#outcome
  }

  /** Until the client's deadline, if it has set one. */
  get remainingMs(): number | undefined {
    return this.#deadlineMs === undefined
      ? undefined
      : this.#deadlineMs - this.#host.world.clock.monotonicMs()
  }

  metadata(name: string): string | undefined {
    const value = this.#headers[name]
    return Array.isArray(value) ? value[0] : value
  }

  /** Starts the time that the client allows. Throws a `GrpcError`. */
  keepDeadline(): void {
    const text = this.metadata('grpc-timeout')
    const timeoutMs = text === undefined ? Number.POSITIVE_INFINITY : timeoutMsOf(text)
    if (timeoutMs > timedMsMax) return
    const { clock, timers } = this.#host.world
    this.#deadlineMs = clock.monotonicMs() + timeoutMs
    this.#timer = timers.after(timeoutMs, () =>
      this.fail(new GrpcError('deadlineExceeded', 'context deadline exceeded')),
    )
  }

  /** The next message; `undefined` when no more will come. One caller at a time. Rejects with a `GrpcError`. */
  async receive(): Promise<Buffer | undefined> {
    while (!this.#isEnded) {
      const message = this.#reader.next()
      if (message !== undefined) {
        this.#charge(this.#reader.heldBytes)
        return message
      }
      if (this.#isInputOver) {
        if (this.#reader.heldBytes > 0) throw new GrpcError('internal', 'grpc: the last message is cut short')
        break
      }
      this.#stream.resume()
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
    return undefined
  }

  /** Resolves when the client has room for more, or the call is over. A sender that waits for it holds no more than one message. */
  send(message: Uint8Array): Promise<void> | undefined {
    if (!this.#isOpen()) return undefined
    this.begin()
    if (this.#stream.write(frame(message))) return undefined
    this.#drained ??= new Promise((resolve) => {
      this.#releaseSenders = resolve
      this.#stream.once('drain', () => {
        this.#drained = undefined
        resolve()
      })
    })
    return this.#drained
  }

  /** Sends the headers, if they have not gone yet. */
  begin(): void {
    if (this.#isOpen() && !this.#stream.headersSent) this.#stream.respond(responseHeaders, withTrailers)
  }

  /** Ends the call well, after `last`. Does nothing once the call is over. */
  finish(last?: Uint8Array): void {
    this.#end('ok', okTrailers, last)
  }

  /** Does nothing once the call is over. */
  fail({ code, message }: GrpcError): void {
    this.#end(code, { 'grpc-status': String(grpcCodes[code]), 'grpc-message': statusText(message) })
  }

  #end(outcome: GrpcCode | 'ok', trailers: OutgoingHttpHeaders, last?: Uint8Array): void {
    const stream = this.#stream
    if (!this.#isOpen()) return
    this.#outcome = outcome
    if (last === undefined && !stream.headersSent) {
      stream.respond({ ...responseHeaders, ...trailers }, withoutBody)
      this.#stopInput()
    } else {
      this.begin()
      stream.on('wantTrailers', () => {
        stream.sendTrailers(trailers)
        this.#stopInput()
      })
      stream.end(last === undefined ? undefined : frame(last))
    }
    this.#release()
  }

  /** A client that has not ended its side would keep the stream, and with it a connection that is closing. */
  #stopInput(): void {
    if (this.#isInputOver) return
    this.#stream.resume()
    this.#host.world.timers.immediate(() => this.#stream.close())
  }

  #isOpen(): boolean {
    return !this.#isEnded && !this.#stream.closed && !this.#stream.destroyed
  }

  #take(chunk: Buffer): void {
    if (this.#isEnded) return
    this.#reader.add(chunk)
    this.#charge(this.#reader.heldBytes)
    if (this.#host.roomBytes < 0)
      this.fail(new GrpcError('resourceExhausted', 'grpc: too many unread requests'))
    else if (this.#wake !== undefined) this.#wake()
    // Nobody asks for more: HTTP/2's flow control holds the client back.
    else this.#stream.pause()
  }

  #charge(bytes: number): void {
    this.#host.roomBytes -= bytes - this.#chargedBytes
    this.#chargedBytes = bytes
  }

  #release(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#charge(0)
    this.#timer?.cancel()
    this.#abort?.abort()
    this.#wake?.()
    this.#releaseSenders?.()
  }
}
