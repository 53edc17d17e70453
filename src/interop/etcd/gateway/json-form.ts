// Encodes one call for etcd's JSON gateway. Each streamed response is one line and one chunk, as some clients need.
import { STATUS_CODES } from 'node:http'
import type { CallForm } from '../grpc/call-form.ts'
import { type GrpcCode, type GrpcError, grpcCodes } from '../grpc/grpc-error.ts'
import type { Exchange } from './exchange.ts'
import type { JsonMessage } from './json-message.ts'
import { JsonReader } from './json-reader.ts'

export interface JsonMethod {
  /** The path of the gRPC method. */
  readonly path: string
  readonly request: JsonMessage
  readonly response: JsonMessage
  readonly takesStream: boolean
  readonly givesStream: boolean
}

const httpStatuses: Readonly<Record<GrpcCode, number>> = {
  canceled: 408,
  unknown: 500,
  invalidArgument: 400,
  deadlineExceeded: 504,
  notFound: 404,
  alreadyExists: 409,
  permissionDenied: 403,
  resourceExhausted: 429,
  failedPrecondition: 412,
  aborted: 409,
  outOfRange: 400,
  unimplemented: 501,
  internal: 500,
  unavailable: 503,
  dataLoss: 500,
  unauthenticated: 401,
}

export class JsonForm implements CallForm {
  readonly reader: JsonReader
  readonly #exchange: Exchange
  readonly #method: JsonMethod
  #hasBegun = false

  constructor(exchange: Exchange, method: JsonMethod, maxMessageBytes: number) {
    this.#exchange = exchange
    this.#method = method
    this.reader = new JsonReader(method.request, maxMessageBytes, !method.takesStream)
  }

  begin(status = 200): void {
    if (!this.#hasBegun) this.#exchange.begin(status)
    this.#hasBegun = true
  }

  write(message: Uint8Array): boolean {
    return this.#line({ result: this.#method.response.decode(message) })
  }

  finish(last: Uint8Array | undefined): void {
    if (last !== undefined) return this.#exchange.answer(200, this.#method.response.decode(last))
    this.begin()
    this.#exchange.end()
  }

  fail(error: GrpcError): void {
    const { code, message } = error
    if (!this.#method.givesStream) return refuse(this.#exchange, error)
    const status = httpStatuses[code]
    this.begin(status)
    this.#line({
      error: { grpc_code: grpcCodes[code], http_code: status, message, http_status: STATUS_CODES[status] },
    })
    this.#exchange.end()
  }

  #line(json: object): boolean {
    this.begin()
    return this.#exchange.write(Buffer.from(`${JSON.stringify(json)}\n`))
  }
}

export function refuse(exchange: Exchange, { code, message }: GrpcError, status = httpStatuses[code]): void {
  exchange.answer(status, { error: message, message, code: grpcCodes[code] })
}
