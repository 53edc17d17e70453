// Gives the JSON gateway one interface to a request and its answer, over HTTP/1.1 or HTTP/2.
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { CallInput } from '../grpc/grpc-call.ts'
import { encodeHeaders } from '../grpc/http2/hpack.ts'
import type { Http2Stream, StreamListener } from '../grpc/http2/http2-stream.ts'

// One request and its answer. Set its listener at once. After it closes, calls do nothing.
export interface Exchange extends CallInput {
  readonly method: string
  readonly url: string
  /** Sends the whole answer. */
  answer(status: number, json: object): void
  begin(status: number): void
  /** Returns `false` when the caller should wait for `drained`. */
  write(chunk: Buffer): boolean
  end(): void
}

const jsonType = 'application/json'

/** Looks up headers by name, and also with the prefix `Grpc-Metadata-`, which a gateway's clients may add. */
function headersBy(get: (name: string) => string | undefined): CallInput['headers'] {
  return { get: (name) => get(name) ?? get(`grpc-metadata-${name}`) }
}

export class Http1Exchange implements Exchange {
  readonly method: string
  readonly url: string
  readonly headers: CallInput['headers']
  listener: StreamListener | undefined
  readonly #request: IncomingMessage
  readonly #response: ServerResponse

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.#request = request
    this.#response = response
    this.method = request.method ?? ''
    this.url = request.url ?? ''
    this.headers = headersBy((name) => request.headers[name]?.toString())
    request.on('data', (chunk: Buffer) => this.listener?.received(chunk))
    request.on('end', () => this.listener?.inputEnded())
    response.on('drain', () => this.listener?.drained())
    response.setHeader('content-type', jsonType)
  }

  pause(): void {
    this.#request.pause()
  }

  resume(): void {
    this.#request.resume()
  }

  answer(status: number, json: object): void {
    this.#response.statusCode = status
    this.end(JSON.stringify(json))
  }

  begin(status: number): void {
    this.#response.writeHead(status).flushHeaders()
  }

  write(chunk: Buffer): boolean {
    return this.#response.write(chunk)
  }

  end(last?: string): void {
    this.#response.end(last)
    // Discard the rest of this request's body, so that the connection's next request can be read.
    this.resume()
  }
}

export class Http2Exchange implements Exchange {
  readonly method: string
  readonly url: string
  readonly headers: CallInput['headers']
  readonly #stream: Http2Stream

  constructor(stream: Http2Stream) {
    this.#stream = stream
    this.method = stream.headers.get(':method') ?? ''
    this.url = stream.headers.get(':path') ?? ''
    this.headers = headersBy((name) => stream.headers.get(name))
  }

  get listener(): StreamListener | undefined {
    return this.#stream.listener
  }

  set listener(listener: StreamListener | undefined) {
    this.#stream.listener = listener
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  answer(status: number, json: object): void {
    this.begin(status)
    if (this.method !== 'HEAD') this.write(Buffer.from(JSON.stringify(json)))
    this.end()
  }

  begin(status: number): void {
    this.#stream.respond(encodeHeaders({ ':status': String(status), 'content-type': jsonType }))
  }

  write(chunk: Buffer): boolean {
    return this.#stream.write(chunk)
  }

  end(): void {
    this.#stream.end()
  }
}
