// One HTTP/2 request and its reply, with flow control in both directions. Once it is closed, calls do nothing.
import type { DataSource, FrameWriter } from './frame-writer.ts'
import { frameTypes, type Http2Code, maxWindowBytes, words } from './frames.ts'
import type { RequestHeaders } from './request-headers.ts'

export interface StreamListener {
  received(chunk: Buffer): void
  /** The client has sent all of its request. */
  inputEnded(): void
  /** All that was written has left the stream. */
  drained(): void
  /** Called once, last: the reply is out, or the stream was reset or cut off. */
  closed(): void
}

/** What a stream needs of its connection. */
export interface StreamHost {
  readonly writer: FrameWriter
  /** Called when the stream has closed. With a code, the client must be sent a reset. */
  forget(streamId: number, code: Http2Code | undefined): void
}

/** How many bytes of a request the client may send beyond those that were consumed. */
export const receiveWindowBytes = 256 * 1024
/** With this many bytes queued, `write` asks its caller to wait. */
const queuedBytesHigh = 64 * 1024

export class Http2Stream implements DataSource {
  readonly headers: RequestHeaders
  /** Must be set before the call that hands the stream over returns. */
  listener: StreamListener | undefined
  readonly #id: number
  readonly #host: StreamHost
  /** The bytes still to come, if the request has a `content-length`. */
  #expectedBytes: number | undefined
  /** The bytes that were received, and not yet given back to the client's window. */
  #owedBytes = 0
  #isPaused = false
  #isInputOver = false
  /** The bytes that the client's updates have added to the initial window, minus those that were sent. */
  #creditBytes = 0
  /** The chunks to send. Those before `#queueAt` have been sent. */
  #queue: Buffer[] = []
  #queueAt = 0
  #queuedBytes = 0
  #trailers: Buffer | undefined
  #hasResponded = false
  #isEnding = false
  #isClosed = false

  constructor(host: StreamHost, id: number, headers: RequestHeaders) {
    this.#host = host
    this.#id = id
    this.headers = headers
    const length = headers.get('content-length')
    this.#expectedBytes = length === undefined ? undefined : Number(length)
  }

  get hasResponded(): boolean {
    return this.#hasResponded
  }

  /** How many more bytes of DATA the client accepts on this stream. Its settings can make that negative. */
  get windowBytes(): number {
    return this.#host.writer.streamWindowBytes + this.#creditBytes
  }

  /** Sends the reply's headers. `isLast`: nothing follows. */
  respond(block: Buffer, isLast = false): void {
    if (this.#isClosed) return
    this.#hasResponded = true
    this.#host.writer.headers(this.#id, block, isLast)
    if (isLast) this.#finish()
  }

  /** Queues a chunk, which must not be empty. Returns `false` when the caller should wait for `drained`. */
  write(chunk: Buffer): boolean {
    if (this.#isClosed) return true
    this.#queue.push(chunk)
    this.#queuedBytes += chunk.length
    this.#host.writer.unsentBytes += chunk.length
    this.offer()
    return this.#queuedBytes < queuedBytesHigh
  }

  /** Ends the reply after what was written. */
  end(trailers?: Buffer): void {
    if (this.#isClosed) return
    this.#isEnding = true
    this.#trailers = trailers
    if (this.#queuedBytes > 0) return
    if (trailers === undefined) this.#host.writer.data(this.#id, Buffer.alloc(0), true)
    this.#finish()
  }

  /** Stops refilling the client's window until `resume`. The rest of the current window is still delivered. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#refillWindow()
  }

  /** Closes the stream, and with a code also resets it. Idempotent. */
  close(code?: Http2Code): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#host.writer.unsentBytes -= this.#queuedBytes
    this.#host.writer.withdraw(this)
    this.#queuedBytes = 0
    this.#queue = []
    this.#host.forget(this.#id, code)
    this.listener?.closed()
  }

  /** Receives a part of the request from the connection. `frameBytes` includes the padding. */
  take(chunk: Buffer, frameBytes: number, isLast: boolean): void {
    if (this.#isInputOver) return this.close('streamClosed')
    this.#owedBytes += frameBytes
    if (this.#owedBytes > receiveWindowBytes) return this.close('flowControl')
    if (this.#expectedBytes !== undefined) {
      this.#expectedBytes -= chunk.length
      if (isLast ? this.#expectedBytes !== 0 : this.#expectedBytes < 0) return this.close('protocol')
    }
    this.#isInputOver = isLast
    // Pass on a copy, or one byte could keep the socket's whole read buffer alive.
    if (chunk.length > 0) this.listener?.received(Buffer.from(chunk))
    if (isLast && !this.#isClosed) this.listener?.inputEnded()
    this.#refillWindow()
  }

  /** Receives a second block of headers from the connection, which can only end the request. */
  takeTrailers(isValid: boolean): void {
    if (isValid || this.#isInputOver) this.take(Buffer.alloc(0), 0, true)
    else this.close('protocol')
  }

  /** Receives the client's WINDOW_UPDATE from the connection. */
  widen(bytes: number): void {
    this.#creditBytes += bytes
    if (bytes === 0) this.close('protocol')
    else if (this.windowBytes > maxWindowBytes) this.close('flowControl')
    else this.offer()
  }

  /** Asks the writer for a turn, if there is something to send and room for it. */
  offer(): void {
    if (this.#queuedBytes > 0 && this.windowBytes > 0) this.#host.writer.offer(this)
  }

  writeNext(maxBytes: number): boolean {
    const bytes = Math.min(maxBytes, this.windowBytes, this.#queuedBytes)
    if (bytes <= 0) return false
    const { writer } = this.#host
    this.#creditBytes -= bytes
    this.#queuedBytes -= bytes
    writer.unsentBytes -= bytes
    const isDone = this.#isEnding && this.#queuedBytes === 0
    writer.data(this.#id, this.#dequeue(bytes), isDone && this.#trailers === undefined)
    if (isDone) this.#finish()
    else if (this.#queuedBytes === 0) this.listener?.drained()
    return this.#queuedBytes > 0
  }

  #dequeue(bytes: number): Buffer {
    const queue = this.#queue
    const parts: Buffer[] = []
    for (let left = bytes; left > 0;) {
      const chunk = queue[this.#queueAt] as Buffer
      parts.push(chunk.length <= left ? chunk : chunk.subarray(0, left))
      if (chunk.length <= left) this.#queueAt++
      else queue[this.#queueAt] = chunk.subarray(left)
      left -= chunk.length
    }
    if (2 * this.#queueAt >= queue.length) {
      this.#queue = queue.slice(this.#queueAt)
      this.#queueAt = 0
    }
    return parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts, bytes)
  }

  #finish(): void {
    if (this.#trailers !== undefined) this.#host.writer.headers(this.#id, this.#trailers, true)
    // A client that has not ended its side would keep the stream (RFC 9113, section 8.1).
    this.close(this.#isInputOver ? undefined : 'none')
  }

  #refillWindow(): void {
    const wantsInput = !this.#isPaused && !this.#isInputOver && !this.#isClosed
    if (!wantsInput || this.#owedBytes < receiveWindowBytes / 4) return
    this.#host.writer.frame(frameTypes.windowUpdate, 0, this.#id, words(this.#owedBytes))
    this.#owedBytes = 0
  }
}
