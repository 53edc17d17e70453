import { headText } from './http-message-head.ts'
import type { OutgoingReply } from './client.ts'
import { type FlatHeaders, isNamed } from './headers.ts'

/** A body chunk of up to this size is copied into one buffer with its framing. Larger ones use several writes. */
const maxCopiedBytes = 16 * 1024
const nothing = Buffer.alloc(0)

/** The socket to which a reply is written. */
export interface ReplySocket {
  readonly writableNeedDrain: boolean
  write(data: Buffer | string, encoding?: 'latin1'): boolean
  cork(): void
  uncork(): void
  destroy(): unknown
}

/** Writes an HTTP/1.1 reply on the gateway's fast path, like Node.js would, but in as few writes as possible. */
export class SimpleReply implements OutgoingReply {
  headersSent = false
  chunkedEncoding = false
  writableEnded = false
  readonly #socket: ReplySocket
  readonly #keepAliveSeconds: number
  readonly #onEnd: (closes: boolean) => void
  #hasBody: boolean
  #closes = false
  /** The head, held so that it goes out with the first bytes of the body. */
  #head = ''
  #trailers: readonly string[] = []
  #onDrain: (() => void) | undefined
  #onClose: (() => void) | undefined

  /** `onEnd` is called once all is written. Its `closes` says that the connection must not be reused. */
  constructor(
    socket: ReplySocket,
    method: string,
    keepAliveSeconds: number,
    onEnd: (closes: boolean) => void,
  ) {
    this.#socket = socket
    this.#hasBody = method !== 'HEAD'
    this.#keepAliveSeconds = keepAliveSeconds
    this.#onEnd = onEnd
  }

  get writableNeedDrain(): boolean {
    return this.#socket.writableNeedDrain
  }

  /** Keeps only one listener for each event. */
  on(event: 'drain' | 'close' | 'error', listener: () => void): void {
    if (event === 'drain') this.#onDrain = listener
    if (event === 'close') this.#onClose = listener
  }

  once(event: 'drain' | 'close' | 'error', listener: () => void): void {
    this.on(event, listener)
  }

  drained(): void {
    const listener = this.#onDrain
    this.#onDrain = undefined
    listener?.()
  }

  /** Called when the connection has closed. */
  closed(): void {
    this.#onClose?.()
  }

  writeContinue(): void {}

  passInformation(status: number, message: string, headers: FlatHeaders): void {
    this.#socket.write(`${headText(`HTTP/1.1 ${status} ${message}`, headers)}\r\n`, 'latin1')
  }

  writeHead(status: number, message: string, headers: FlatHeaders): void {
    let text = headText(`HTTP/1.1 ${status} ${message}`, headers)
    let hasDate = false
    let hasLength = false
    let saysConnection = false
    for (let i = 0; i < headers.length; i += 2) {
      const name = headers[i] as string
      if (isNamed(name, 'date')) hasDate = true
      else if (isNamed(name, 'content-length')) hasLength = true
      else if (isNamed(name, 'connection')) {
        saysConnection = true
        this.#closes = /close/i.test(headers[i + 1] as string)
      }
    }
    if (!hasDate) text += `Date: ${new Date().toUTCString()}\r\n`
    if (!saysConnection) text += `Connection: keep-alive\r\nKeep-Alive: timeout=${this.#keepAliveSeconds}\r\n`
    if (status === 204 || status === 304) this.#hasBody = false
    if (this.#hasBody && !hasLength) {
      text += 'Transfer-Encoding: chunked\r\n'
      this.chunkedEncoding = true
    }
    this.#head = `${text}\r\n`
    this.headersSent = true
  }

  write(chunk: Buffer | string): boolean {
    this.#put(typeof chunk === 'string' ? Buffer.from(chunk) : chunk, '')
    return !this.#socket.writableNeedDrain
  }

  addTrailers(trailers: [string, string][]): void {
    this.#trailers = trailers.flat()
  }

  end(chunk = nothing): void {
    if (this.writableEnded) return
    this.writableEnded = true
    this.#put(chunk, this.chunkedEncoding ? `${headText('0', this.#trailers)}\r\n` : '')
    this.#onEnd(this.#closes)
  }

  destroy(): void {
    this.#socket.destroy()
  }

  /** Writes the held head, then `bytes` with any chunk framing, then the text `end`. */
  #put(bytes: Buffer, end: string): void {
    const socket = this.#socket
    let before = this.#head
    let after = end
    this.#head = ''
    if (!this.#hasBody || bytes.length === 0) {
      if (before !== '' || after !== '') socket.write(before + after, 'latin1')
      return
    }
    if (this.chunkedEncoding) {
      before += `${bytes.length.toString(16)}\r\n`
      after = `\r\n${after}`
    }
    if (bytes.length <= maxCopiedBytes) {
      const whole = Buffer.allocUnsafe(before.length + bytes.length + after.length)
      whole.write(before, 0, 'latin1')
      whole.set(bytes, before.length)
      if (after !== '') whole.write(after, before.length + bytes.length, 'latin1')
      socket.write(whole)
      return
    }
    socket.cork()
    if (before !== '') socket.write(before, 'latin1')
    socket.write(bytes)
    if (after !== '') socket.write(after, 'latin1')
    socket.uncork()
  }
}
