// How a call's messages and status are written: the interface, and its form for gRPC itself.
import { frame, MessageReader, statusText } from './framing.ts'
import { type GrpcError, grpcCodes } from './grpc-error.ts'
import { encodeHeaders } from './http2/hpack.ts'
import type { Http2Stream } from './http2/http2-stream.ts'

/** Implemented by {@link GrpcForm}, and by the JSON gateway's `JsonForm`. */
export interface CallForm {
  readonly reader: {
    readonly heldBytes: number
    add(chunk: Buffer): void
    /** Returns `undefined` until a message is complete. Throws a `GrpcError`. */
    next(isInputOver: boolean): Buffer | undefined
  }
  /** Sends the headers, if they have not gone yet. */
  begin(): void
  /** Returns `false` when the caller should wait for the stream to drain. */
  write(message: Uint8Array): boolean
  finish(last: Uint8Array | undefined): void
  fail(error: GrpcError): void
}

const responseHeaders = encodeHeaders({
  ':status': '200',
  'content-type': 'application/grpc',
  'grpc-accept-encoding': 'gzip',
})
const okTrailers = encodeHeaders({ 'grpc-status': '0' })

/** gRPC's own wire format. */
export class GrpcForm implements CallForm {
  readonly reader: MessageReader
  readonly #stream: Http2Stream

  constructor(stream: Http2Stream, maxMessageBytes: number) {
    this.#stream = stream
    this.reader = new MessageReader(maxMessageBytes, stream.headers.get('grpc-encoding'))
  }

  begin(): void {
    if (!this.#stream.hasResponded) this.#stream.respond(responseHeaders)
  }

  write(message: Uint8Array): boolean {
    this.begin()
    return this.#stream.write(frame(message))
  }

  finish(last: Uint8Array | undefined): void {
    if (last !== undefined) this.write(last)
    this.#end(okTrailers)
  }

  fail({ code, message }: GrpcError): void {
    this.#end(encodeHeaders({ 'grpc-status': String(grpcCodes[code]), 'grpc-message': statusText(message) }))
  }

  #end(trailers: Buffer): void {
    if (this.#stream.hasResponded) this.#stream.end(trailers)
    else this.#stream.respond(Buffer.concat([responseHeaders, trailers]), true)
  }
}
