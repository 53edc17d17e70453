import type { HttpHeaders } from '../../core/contracts/http.ts'
import type { Duration } from '../../core/base/duration.ts'

/** The subset of the WebSocket API that sessions use. The sockets of `ws`, Deno, Bun and browsers provide it. */
export interface WorkerSocket {
  /** Sends a text message. */
  send(text: string): void
  /** Closes the WebSocket, with an optional close code and reason. */
  close(code?: number, reason?: string): void
  /** Adds a listener for incoming messages. */
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
  /** Adds a listener that is called when the connection closes. */
  addEventListener(type: 'close', listener: (event: { readonly code: number }) => void): void
  /** Adds a listener for connection errors. */
  addEventListener(type: 'error', listener: () => void): void
  /** Forcibly closes an unresponsive connection, if the implementation supports that. */
  terminate?(): void
}

/** A conversation with one client, over any number of connections and workers. */
export interface Session<State = unknown> {
  /** The session's id. It is safe to log, because resuming requires a separate secret. */
  readonly id: string
  /** The user that was passed to `accept()`. */
  readonly user: string | undefined
  /** Your JSON state, which you may mutate or replace. It moves with the session between workers. */
  state: State
  /**
   * A fencing token that increases with each new owner. Pass it to external systems, so that they can reject
   * a former owner's writes.
   */
  readonly epoch: number
  /** Whether the underlying WebSocket is connected now. */
  readonly isConnected: boolean
  /** Aborts when the session ends, moves to another worker, or is lost. */
  readonly signal: AbortSignal
  /**
   * Sends a JSON value, and buffers it until the client acknowledges it.
   * @throws `overloaded` if the buffer is full, `closed` if the session has left this worker, or
   * `invalid-argument` or `too-large` for a bad message.
   */
  send(data: unknown): void
  /** Ends the session, and closes the client's socket. */
  end(): void
}

/** The handlers and limits for sessions with one name. */
export interface SessionsOptions<State> {
  /** Returns the initial state of a new session. */
  readonly state: (user: string | undefined) => State
  /**
   * Handles a session's messages, one at a time. Validate `data`, which is untrusted JSON. A message is
   * acknowledged when the handler returns or throws; errors are logged.
   */
  readonly receive: (session: Session<State>, data: unknown) => unknown
  /** Called when a session starts on this worker or moves here. */
  readonly arrive?: (session: Session<State>) => void
  /**
   * Stores state and messages before acknowledging them, so that they survive a worker crash. Costs one write
   * per batch. Default: false, so a crash restarts the session and notifies the client.
   */
  readonly durable?: boolean
  /** How long a session waits for its client to reconnect. Default: `'2m'`. */
  readonly keepFor?: Duration
  /** Unacknowledged messages to buffer per session, within 262,144 characters in total. Default: 1,000. */
  readonly maxPending?: number
  /** The maximum number of sessions on this worker. Further clients retry later. Default: 100,000. */
  readonly maxSessions?: number
}

export interface AcceptOptions {
  /** The authenticated user. Only the same user can resume the session. */
  readonly user?: string
  /** The upgrade request, whose trace is linked from message traces. Default: the current request. */
  readonly request?: { readonly headers: HttpHeaders }
}

export interface DrainOptions {
  /** Spreads the handover over this time, so that clients do not all reconnect at once. Default: `'10s'`. */
  readonly over?: Duration
}

/** The sessions with one name that this worker holds. */
export interface Sessions<State = unknown> extends Iterable<Session<State>>, AsyncDisposable {
  readonly name: string
  /** The number of sessions on this worker. */
  readonly size: number
  /** Starts or resumes a session on a WebSocket. Call it as soon as the socket opens, before any message can arrive. */
  accept(socket: WorkerSocket, options?: AcceptOptions): void
  /**
   * Stops accepting sessions, and hands the current ones to other workers, each once its handler has ended. Returns
   * how many moved, and how many were lost. Do not await it inside a handler.
   */
  drain(options?: DrainOptions): Promise<{ readonly moved: number; readonly lost: number }>
  /** Like `drain()`, but hands over all sessions at once. Safe to call more than once. */
  close(): Promise<void>
}
