import type { HttpHeaders } from './http.ts'

/** Sends HTTP requests to instances of services, as part of the world. */
export interface HttpClient {
  /**
   * Sends a request to `host:port`, and resolves with the response head, whatever its status. Rejects with a signal's
   * reason, or with `unavailable`, whose `outcome` says whether the server may have seen the request.
   */
  send(address: string, request: HttpCall): Promise<HttpAnswer>
  /** Closes the keep-alive connections once no request is in flight. Idempotent. */
  close(): Promise<void>
}

export interface HttpCall {
  readonly method: string
  /** Path and query. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array | undefined
  /** Each signal aborts the request, and the reading of its response. */
  readonly signals: readonly (AbortSignal | undefined)[]
}

export interface HttpAnswer {
  readonly status: number
  readonly headers: HttpHeaders
  /** The response body. Read it to the end or cancel it, to free the connection. */
  readonly body: ReadableStream<Uint8Array>
  /** Reads the whole response body as text. Use either this or {@link HttpAnswer.body}. */
  text(): Promise<string>
}
