import { type IncomingHttpHeaders, type IncomingMessage, ServerResponse } from 'node:http'
import type { FlatHeaders } from './headers.ts'

/**
 * A client's request, whichever version of HTTP it came by: Node's own for HTTP/1.1. One of HTTP/2 looks the same, and has `transfer-encoding: chunked` where
 * its body has no length.
 */
export interface IncomingRequest {
  readonly method?: string | undefined
  readonly url?: string | undefined
  /** `1.0`, `1.1` or `2`. */
  readonly httpVersion: string
  readonly headers: IncomingHttpHeaders
  /** Names and values in turn. */
  readonly rawHeaders: readonly string[]
  readonly rawTrailers: readonly string[]
  /** All of it has come. */
  readonly complete: boolean
  /** `end` has been told: nobody who listens from now on hears it. */
  readonly readableEnded: boolean
  /** The body, where all of it came with the head. */
  readonly whole?: Buffer | undefined
  on(event: 'data' | 'end' | 'close' | 'error', listener: (chunk: Buffer) => void): this
  off(event: 'data' | 'end' | 'close' | 'error', listener: (chunk: Buffer) => void): this
  pause(): unknown
  resume(): unknown
  destroy(): unknown
}

/** The way back to the client. */
export interface OutgoingReply {
  readonly headersSent: boolean
  /** The end of the body is written, and is not the end of a length or of the connection. Only then can trailers follow. */
  readonly chunkedEncoding: boolean
  readonly writableNeedDrain: boolean
  readonly writableEnded: boolean
  on(event: 'drain' | 'close' | 'error', listener: () => void): unknown
  once(event: 'drain' | 'close' | 'error', listener: () => void): unknown
  writeContinue(): void
  /** A 1xx before the reply proper. */
  passInformation(status: number, message: string, headers: FlatHeaders): void
  /** Throws when the head cannot be sent; then nothing was. */
  writeHead(status: number, message: string, headers: FlatHeaders): unknown
  /** False: wait for `drain`. */
  write(chunk: Buffer | string): boolean
  addTrailers(trailers: [string, string][]): void
  end(chunk?: Buffer): unknown
  /** The client sees that the reply broke off. */
  destroy(): unknown
}

/** Node's reply, with the hints that it does not write itself. */
export class PlainReply<Request extends IncomingMessage = IncomingMessage>
  extends ServerResponse<Request>
  implements OutgoingReply
{
  passInformation(status: number, message: string, headers: FlatHeaders): void {
    // HTTP/1.0 knows no such replies.
    if (this.req.httpVersion === '1.0') return
    let text = `HTTP/1.1 ${status} ${message}\r\n`
    for (let i = 0; i < headers.length; i += 2) text += `${headers[i]}: ${headers[i + 1]}\r\n`
    this.socket?.write(`${text}\r\n`, 'latin1')
  }
}
