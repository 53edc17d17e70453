import type { HttpHeaders } from '../../core/contracts/http.ts'
import type { Duration } from '../../core/base/duration.ts'

/** The part of a WebSocket that is needed: those of `ws`, Deno, Bun and browsers have it. */
export interface WorkerSocket {
  send(text: string): void
  close(code?: number, reason?: string): void
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
  addEventListener(type: 'close', listener: (event: { readonly code: number }) => void): void
  addEventListener(type: 'error', listener: () => void): void
  /** Ends a connection that does not answer any more, where there is such a way. */
  terminate?(): void
}

/** A conversation with one client, over any number of connections and workers. */
export interface Session<State = unknown> {
  /** Fit for logs and operators: the client proves itself by a secret that cannot be had from it. */
  readonly id: string
  /** As `accept` was told. */
  readonly user: string | undefined
  /** Yours to change, or to replace: JSON. It moves with the session. */
  state: State
  /** Fencing token: each worker that has the session has a greater one. Send it along with effects elsewhere, which can then refuse a former owner's. */
  readonly epoch: number
  readonly isConnected: boolean
  /** Fires when the session is here no more: it has ended, has moved, or was lost. */
  readonly signal: AbortSignal
  /**
   * Sends JSON. It is kept until the client has it. Throws `overloaded` when the client is that far behind, `closed` when the session is here no more, and `invalid-argument` or `too-large` for
   * what is no message.
   */
  send(data: unknown): void
  /** Ends it for the client as well, which sees its socket close. */
  end(): void
}

export interface SessionsOptions<State> {
  /** What a new session begins with. */
  readonly state: (user: string | undefined) => State
  /**
   * Gets the messages of a session one after the other. `data` is JSON from a stranger: check it. A message counts as received when this has returned, or has thrown, which is logged.
   */
  readonly receive: (session: Session<State>, data: unknown) => unknown
  /** A session is here from now on: a new one, or one that another worker had. */
  readonly arrive?: (session: Session<State>) => void
  /**
   * State and messages are stored before the client is told that its message was received. They then survive the death of the worker too, at the price of a write for each batch of
   * messages. Default false: after a crash the session begins anew, and the client is told.
   */
  readonly durable?: boolean
  /** So long a session waits for its client to come back. Default '2m'. */
  readonly keepFor?: Duration
  /** Messages that a client has not received yet, for each session. Default 1,000, and 262,144 characters in all. */
  readonly unreceivedMax?: number
  /** Sessions of this worker. Beyond, clients are told to try later. Default 100,000. */
  readonly sessionsMax?: number
}

export interface AcceptOptions {
  /** Who the client has shown to be. A session can be resumed by the same user only. */
  readonly user?: string
  /** That opened the connection: traces of messages have a link to its trace. Default: the one under way. */
  readonly request?: { readonly headers: HttpHeaders }
}

export interface DrainOptions {
  /** The sessions leave one after the other over this time, so that their clients do not come back all at once. Default '10s'. */
  readonly over?: Duration
}

/** Sessions of one kind, as far as this worker has them. */
export interface Sessions<State = unknown> extends Iterable<Session<State>>, AsyncDisposable {
  readonly name: string
  readonly size: number
  /** Call it as soon as the WebSocket is open, before its first message can come. */
  accept(socket: WorkerSocket, options?: AcceptOptions): void
  /** Gives all sessions to the next owners, and takes no more. Resolves with how many were lost, as their messages took too long or the store could not be reached. */
  drain(options?: DrainOptions): Promise<{ readonly moved: number; readonly lost: number }>
  /** As `drain`, at once. Idempotent. */
  close(): Promise<void>
}
