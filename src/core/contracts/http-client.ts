import type { HttpHeaders } from './http.ts'

/** Sends HTTP requests to instances of services, as part of the world. */
export interface HttpClient {
  /**
   * Resolves with the head of the answer, whatever its status. Rejects with `unavailable` (`outcome` tells whether the request can have been seen), or with the reason of the
   * signal. `address`: `host:port`.
   */
  send(address: string, request: HttpCall): Promise<HttpAnswer>
  /** Closes kept connections when no request is under way. Idempotent. */
  close(): Promise<void>
}

export interface HttpCall {
  readonly method: string
  /** Path and query. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array | undefined
  /** Each ends the request, and the reading of its answer. */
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
