import { type IncomingHttpHeaders, type IncomingMessage, ServerResponse } from 'node:http'
import type { FlatHeaders } from './headers.ts'
import { uncheckedHeadText } from './http-message-head.ts'

/**
 * A client's request, in the shape of Node's own for HTTP/1.1. An HTTP/2 request is adapted to look the same, with
 * `transfer-encoding: chunked` if its body has no length.
 */
export interface IncomingRequest {
  readonly method?: string | undefined
  readonly url?: string | undefined
  /** `1.0`, `1.1` or `2`. */
  readonly httpVersion: string
  readonly headers: IncomingHttpHeaders
  /** Alternating names and values. */
  readonly rawHeaders: readonly string[]
  readonly rawTrailers: readonly string[]
  /** True once the whole request has arrived. */
  readonly complete: boolean
  /** True once `end` has been emitted, so that a new listener would miss it. */
  readonly readableEnded: boolean
  /** The body, if all of it arrived together with the head. */
  readonly whole?: Buffer | undefined
  on(event: 'data' | 'end' | 'close' | 'error', listener: (chunk: Buffer) => void): this
  off(event: 'data' | 'end' | 'close' | 'error', listener: (chunk: Buffer) => void): this
  pause(): unknown
  resume(): unknown
  destroy(): unknown
}

/** The reply to a client, for any version of HTTP. */
export interface OutgoingReply {
  readonly headersSent: boolean
  /** True if the body ends with an explicit marker rather than by length or closing. Only then can trailers follow. */
  readonly chunkedEncoding: boolean
  readonly writableNeedDrain: boolean
  readonly writableEnded: boolean
  on(event: 'drain' | 'close' | 'error', listener: () => void): unknown
  once(event: 'drain' | 'close' | 'error', listener: () => void): unknown
  writeContinue(): void
  /** Sends an informational (1xx) reply before the final one. */
  passInformation(status: number, message: string, headers: FlatHeaders): void
  /** Throws, and sends nothing, if the head is invalid. */
  writeHead(status: number, message: string, headers: FlatHeaders): unknown
  /** Returns false if the caller should wait for `drain`. */
  write(chunk: Buffer | string): boolean
  addTrailers(trailers: [string, string][]): void
  end(chunk?: Buffer): unknown
  /** Aborts the reply, so that the client sees it as incomplete. */
  destroy(): unknown
}

/** Node's `ServerResponse`, extended to forward any informational (1xx) reply. */
export class PlainReply<Request extends IncomingMessage = IncomingMessage>
  extends ServerResponse<Request>
  implements OutgoingReply
{
  passInformation(status: number, message: string, headers: FlatHeaders): void {
    // HTTP/1.0 has no informational replies.
    if (this.req.httpVersion === '1.0') return
    this.socket?.write(`${uncheckedHeadText(`HTTP/1.1 ${status} ${message}`, headers)}\r\n`, 'latin1')
  }
}
