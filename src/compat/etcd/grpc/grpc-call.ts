import type { CallerOrigin } from '../../../cluster/access/access-control.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import { frame, MessageReader, statusText, timeoutMsOf } from './framing.ts'
import { type GrpcCode, GrpcError, grpcCodes } from './grpc-error.ts'
import { encodeHeaders } from './http2/hpack.ts'
import type { Http2Stream, StreamListener } from './http2/http2-stream.ts'

/** What the calls of one server share. */
export interface CallHost {
  readonly world: World
  readonly messageBytesMax: number
  /** Bytes of unread requests that may still be held. */
  roomBytes: number
}

const responseHeaders = encodeHeaders({
  ':status': '200',
  'content-type': 'application/grpc',
  'grpc-accept-encoding': 'gzip',
})
const okTrailers = encodeHeaders({ 'grpc-status': '0' })
/** A timer holds no more than 2^31 ms. A client that waits longer cancels by itself. */
const timedMsMax = 2 ** 31 - 1

/** One call, in bytes: messages in, messages out, and a status at the end. */
export class GrpcCall implements StreamListener {
  readonly origin: CallerOrigin
  /** Called when the call is over. Cheaper than {@link signal}. */
  onEnd: (() => void) | undefined
  readonly #host: CallHost
  readonly #stream: Http2Stream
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

  constructor(host: CallHost, stream: Http2Stream, origin: CallerOrigin) {
    this.origin = origin
    this.#host = host
    this.#stream = stream
    this.#reader = new MessageReader(host.messageBytesMax, this.metadata('grpc-encoding'))
    stream.listener = this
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
    return this.#stream.headers.get(name)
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
    if (this.#isEnded) return undefined
    this.begin()
    if (this.#stream.write(frame(message))) return undefined
    this.#drained ??= new Promise((resolve) => {
      this.#releaseSenders = resolve
    })
    return this.#drained
  }

  /** Sends the headers, if they have not gone yet. */
  begin(): void {
    if (!this.#isEnded && !this.#stream.hasResponded) this.#stream.respond(responseHeaders)
  }

  /** Ends the call well, after `last`. Does nothing once the call is over. */
  finish(last?: Uint8Array): void {
    this.#end('ok', okTrailers, last)
  }

  /** Does nothing once the call is over. */
  fail({ code, message }: GrpcError): void {
    this.#end(
      code,
      encodeHeaders({ 'grpc-status': String(grpcCodes[code]), 'grpc-message': statusText(message) }),
    )
  }

  received(chunk: Buffer): void {
    if (this.#isEnded) return
    this.#reader.add(chunk)
    this.#charge(this.#reader.heldBytes)
    if (this.#host.roomBytes < 0)
      this.fail(new GrpcError('resourceExhausted', 'grpc: too many unread requests'))
    else if (this.#wake !== undefined) this.#wake()
    // Nobody asks for more: HTTP/2's flow control holds the client back.
    else this.#stream.pause()
  }

  inputEnded(): void {
    this.#isInputOver = true
    this.#wake?.()
  }

  drained(): void {
    this.#drained = undefined
    this.#releaseSenders?.()
  }

  closed(): void {
    this.#release()
  }

  #end(outcome: GrpcCode | 'ok', trailers: Buffer, last?: Uint8Array): void {
    const stream = this.#stream
    if (this.#isEnded) return
    this.#outcome = outcome
    if (last === undefined && !stream.hasResponded)
      stream.respond(Buffer.concat([responseHeaders, trailers]), true)
    else {
      this.begin()
      if (last !== undefined) stream.write(frame(last))
      stream.end(trailers)
    }
    this.#release()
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
    this.onEnd?.()
    this.#wake?.()
    this.#releaseSenders?.()
  }
}
