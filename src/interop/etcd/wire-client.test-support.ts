import { Client, type ClientOptions, credentials, Metadata, type ServiceError } from '@grpc/grpc-js'
import type { Method } from '../../engines/etcd/messages.ts'

export interface WireStream<Request, Response> {
  send(request: Request): void
  /** Rejects with the stream's status when that is not OK. */
  next(): Promise<Response>
  /** Ends the client's side only. */
  end(): void
  cancel(): void
}

/** gRPC's own client with our tables of messages: it sends just what a test says, and repeats nothing. */
export class WireClient implements Disposable {
  readonly #client: Client
  readonly #streams: { cancel(): void }[] = []
  readonly #metadata: Metadata

  constructor(address: string, options: ClientOptions = {}, metadata: Record<string, string> = {}) {
    const own = {
      'grpc.use_local_subchannel_pool': 1,
      'grpc.max_receive_message_length': -1,
      'grpc.enable_http_proxy': 0,
    }
    this.#client = new Client(address, credentials.createInsecure(), { ...own, ...options })
    this.#metadata = Metadata.fromHttp2Headers(metadata)
  }

  call<Request, Response>(method: Method<Request, Response>, request: NoInfer<Request>): Promise<Response> {
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(
        method.path,
        method.encode,
        method.decode,
        request,
        this.#metadata,
        (error, response) => (error === null ? resolve(response as Response) : reject(error)),
      )
    })
  }

  /** The response, or the code and text of the refusal. */
  outcome<Request, Response>(
    method: Method<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | string> {
    return this.call(method, request).catch(({ code, details }: ServiceError) => `${code} ${details}`)
  }

  stream<Request, Response>(method: Method<Request, Response>): WireStream<Request, Response> {
    const stream = this.#client.makeBidiStreamRequest(
      method.path,
      method.encode,
      method.decode,
      this.#metadata,
    )
    const responses: AsyncIterator<Response> = stream[Symbol.asyncIterator]()
    const failed = new Promise<never>((_, reject) => stream.on('error', reject))
    failed.catch(() => undefined)
    this.#streams.push(stream)
    return {
      send: (request) => void stream.write(request),
      next: async () => (await Promise.race([responses.next(), failed])).value,
      end: () => void stream.end(),
      cancel: () => stream.cancel(),
    }
  }

  [Symbol.dispose](): void {
    for (const stream of this.#streams) stream.cancel()
    this.#client.close()
  }
}
