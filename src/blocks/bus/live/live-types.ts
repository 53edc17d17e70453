import type { Duration } from '../../../core/base/duration.ts'
import type { Fence, WriteOptions } from '../../../core/contracts/store.ts'

/** Options for `bus.live`. */
export interface LiveOptions {
  /**
   * How long the stream is kept after its producer finishes, from 1 second to 365 days. After a crash, it is
   * kept for at least two thirds of this time. Default `'15m'`.
   */
  readonly retention?: Duration
}

/** The work that produces a live stream: a job, an actor's `self`, a workflow step's context or a lock. */
export interface LiveOwner {
  /**
   * The fencing token of the work that produces the stream. An attempt to write the stream can start and
   * finish only while this token is current.
   */
  readonly fence?: Fence | undefined
  /**
   * A fencing token that orders the stream's producers if there is no `fence`. A producer cannot replace one
   * that has a higher token.
   */
  readonly token?: number | undefined
  /** Interrupts the attempt. */
  readonly signal?: AbortSignal | undefined
  /** Interrupts the attempt. */
  readonly lost?: AbortSignal | undefined
}

/** Options for `LiveStream.produce`. */
export interface LiveProduceOptions {
  /**
   * Ends the stream when the function returns. Pass `false` to call `end` after your commit. Default true,
   * but false with `append`.
   */
  readonly end?: boolean
  /**
   * Continues the stream with a new part. A repeated step or job replaces only its own part. Other owners, such
   * as actor methods, pass a name for the part; with `true` they replace only an unfinished one. Default false.
   */
  readonly append?: boolean | string
}

/** Options for `LiveStream.sse` and `LiveStream.response`. */
export interface LiveResponseOptions {
  /**
   * `'ai'` sends the chunks as a UI message stream for the `ai` package's `useChat`, always from the start.
   * Default `'events'`.
   */
  readonly format?: 'events' | 'ai'
}

/** Writes the chunks of one attempt. It is valid until the function passed to `produce` returns. */
export interface LiveOutput<Chunk = string> {
  /** Fires when the attempt should stop: it was replaced, the stream was ended, or its owner was aborted. */
  readonly signal: AbortSignal
  /**
   * Appends a JSON value. Chunks are stored in batches in the background, so there is nothing to await.
   * @throws `too-large` beyond 2 MiB per chunk or 16 MiB in all, or the reason of `signal` once it fired.
   */
  write(this: void, chunk: Chunk): void
  /** Resolves once all chunks written so far are stored. Rejects with the reason of `signal`. */
  flush(this: void): Promise<void>
}

/** Options for `LiveStream.end`. */
export interface LiveEndOptions extends WriteOptions {
  /** Tells followers why the work failed, in at most 1,000 characters. Default: it succeeded. */
  readonly error?: string
}

/** Options for `LiveStream.follow`. */
export interface LiveFollowOptions {
  /** The `id` of the last event received. Default: start with the first chunk of the current attempt. */
  readonly after?: string
  /** Ends the iteration. */
  readonly signal?: AbortSignal
}

/** An event of a live stream. Pass its `id` as `after` to resume. */
export type LiveEvent<Chunk = string> =
  /** The next chunk. */
  | { readonly type: 'chunk'; readonly id: string; readonly data: Chunk }
  /** The attempt threw an error. Another attempt may follow. */
  | { readonly type: 'interrupted'; readonly id: string }
  /** A new attempt has started. Discard all chunks received so far; parts that are kept come again. */
  | { readonly type: 'reset'; readonly id: string; readonly attempt: number }
  /** The last event. `error` is the text passed to `end`, or `'expired'` if the retention has passed. */
  | { readonly type: 'end'; readonly id: string; readonly error?: string }

/** The stored content of a live stream. */
export interface LiveSnapshot<Chunk = string> {
  /** A stream whose producer crashed stays `open` until it expires. */
  readonly state: 'open' | 'interrupted' | 'ended'
  /** The number of attempts that have started. */
  readonly attempt: number
  /** The chunks of the current attempt, after those of the parts that it continues. */
  readonly chunks: readonly Chunk[]
  /** The text passed to `end`, if the work failed. */
  readonly error: string | undefined
  /** Pass this as `after` to follow the rest. */
  readonly id: string
}

/** A request of Node.js, Express, Fastify or the Fetch API. */
export interface LiveRequest {
  /** The request URL. Its query parameter `after` is the id of the last event that the client received. */
  readonly url?: string | undefined
  /** The request headers. `Last-Event-ID` names the event to resume after, and overrides `?after=` in the URL. */
  readonly headers: Pick<Headers, 'get'> | Readonly<Record<string, string | readonly string[] | undefined>>
}

/** An open WebSocket of the `ws` package, which the WebSocket plugins of Fastify, Hono and NestJS use. */
export interface LiveSocket {
  /** 1 while the socket is open. */
  readonly readyState: number
  /** Sends a text message, and calls back when it has been written. */
  send(text: string, written?: (error?: Error) => void): void
  /** Sends a ping frame. */
  ping(): void
  /** Starts the closing handshake. */
  close(code: number, reason: string): void
  /** Adds an event listener. */
  on(event: 'close' | 'error', listener: () => void): unknown
}
