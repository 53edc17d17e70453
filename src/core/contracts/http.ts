import type { AlthingError } from './errors.ts'

/**
 * The data path of an HTTP gateway, as part of the world: a reverse proxy for HTTP and WebSocket that carries bytes and decides nothing.
 * Where a request goes, whether a failure is tried again and what a refusal says is decided by a {@link ProxyHandler}, which does no I/O.
 *
 *     client <-> HttpProxyServer <-> instance
 *                  |      ^
 *          begin, failed, |
 *         answered, ended | forward | refuse
 *                  v      |
 *                ProxyExchange (one per request)
 *
 * What the data path sees to by itself: hop-by-hop fields are not passed on (RFC 9110, 7.6.1), bodies and heads are bounded, both sides' pace is
 * kept (a slow reader stops the writer), a message that is not well formed is answered with 400 and its connection closed, and a reply that breaks off is
 * seen by the client as broken off.
 */
export interface HttpProxyHost {
  /** Rejects with `unavailable` when the address cannot be taken. */
  listen(options: HttpProxyOptions, handler: ProxyHandler): Promise<HttpProxyServer>
}

export interface HttpProxyOptions {
  /** `host:port`; port 0 takes a free one. */
  readonly address: string
  /** A request's body over this is refused with 413. Default 16 MiB. */
  readonly requestBodyBytesMax?: number
  /** Bodies up to this are held until the reply's head has come, so that they can be sent again. Default 64 KiB. */
  readonly replayBytesMax?: number
  /** Client connections at once; past it new ones are closed. Default 65,536. */
  readonly clientConnectionsMax?: number
  /** Connections to one instance for plain requests; past it requests wait for up to `replyTimeoutMs`. Default 4,096. */
  readonly instanceConnectionsMax?: number
  /** Default 2000. */
  readonly connectTimeoutMs?: number
  /** From the last byte of the request to the head of the reply. Default 30,000. */
  readonly replyTimeoutMs?: number
  /** Longest silence inside a reply's body. Default 300,000 (a stream of server-sent events must send something that often). */
  readonly bodyTimeoutMs?: number
  /** For a client to send the head of a request (20 s at most), and its longest silence inside the body. Default 60,000. */
  readonly requestTimeoutMs?: number
  /** Serves HTTPS: HTTP/2 for clients that know it, else HTTP/1.1. Default: plain HTTP/1.1. */
  readonly tls?: ServerTls
}

export interface ServerTls {
  /** A client gets the first that is valid for the host it names; the first of all when none is, or it names none. */
  readonly certificates: readonly ServerCertificate[]
}

/** PEM: paths of files, which are read again when they have changed, or the texts themselves. The certificate comes with those between it and the authority. */
export type ServerCertificate =
  | { readonly certFile: string; readonly keyFile: string }
  | { readonly cert: string; readonly key: string }

export interface HttpProxyServer {
  /** `host:port` as bound. */
  readonly address: string
  /** Instances that may still be called. Idle connections to all others are closed; busy ones when they are done. */
  retain(addresses: ReadonlySet<string>): void
  /**
   * Takes no new connections, tells clients to leave the ones they have, and waits for requests and tunnels under way. Idle connections get a moment for a
   * request that is on its way. What is left after `withinMs` is cut. Idempotent.
   */
  drain(withinMs: number): Promise<void>
  /** Cuts everything. Idempotent. */
  close(): Promise<void>
}

/** Fields by lower-case name; several of one name are joined by `, ` (`set-cookie`: a list). */
export type HttpHeaders = Readonly<Record<string, string | readonly string[] | undefined>>

export interface ProxyRequest {
  readonly method: string
  /** Path and query; starts with `/`, or is `*` with the method OPTIONS. */
  readonly target: string
  readonly headers: HttpHeaders
  /** Address of the connection's other end, without port; `''` when it is gone already. */
  readonly remoteAddress: string
  /** A WebSocket handshake: after status 101 the bytes of both sides are carried until one ends. */
  readonly isUpgrade: boolean
  /** The client's connection is secured by TLS. */
  readonly isSecure?: boolean
  /** `1.0`, `1.1` or `2`. */
  readonly httpVersion?: string
}

export interface ProxyHandler {
  /** Called once per well-formed request. Must not throw. */
  begin(request: ProxyRequest): ProxyExchange
}

/** Called in this order, once `ready` has resolved: `next`, then (`failed`, `next`)*, then `answered` at most once, then `ended` exactly once. None may throw. */
export interface ProxyExchange {
  /** Set while something about the request must be found out first, such as whether its token is genuine. Never rejects. */
  readonly ready?: Promise<void> | undefined
  /** Where to send the request now, or what to refuse it with. A promise never rejects. */
  next(): ProxyStep | Promise<ProxyStep>
  /** The last attempt failed before any byte of a reply was passed on. */
  failed(failure: AttemptFailure): void
  /** The attempt has waited for its `hedgeAfterMs`: a second instance that is asked too. `undefined`: none. */
  hedge?(): ForwardStep | undefined
  /** One of two attempts is over: it failed, or the other's reply began first. The other one is the last attempt from now on. */
  dropped?(which: 'first' | 'hedge', failure: AttemptFailure | undefined): void
  /** The head of a reply came and is being passed on. 101 for a tunnel that is up. */
  answered(status: number): void
  ended(end: ExchangeEnd): void
}

export type ForwardStep = Extract<ProxyStep, { readonly kind: 'forward' }>

export type ProxyStep =
  | {
      readonly kind: 'forward'
      /** `host:port` of the instance. */
      readonly address: string
      /** Path and query for the instance. Default: as the client sent them. */
      readonly target?: string
      /** In place of the data path's own bound. */
      readonly replyTimeoutMs?: number
      /** Ends the attempt while no reply has begun: it has failed with `timeout`. */
      readonly signal?: AbortSignal
      /** {@link ProxyExchange.hedge} is asked when no reply has begun by then. */
      readonly hedgeAfterMs?: number | undefined
      /** Set on the request to the instance, instead of the client's fields of the same (lower-case) name; `undefined` removes. */
      readonly requestHeaders: Readonly<Record<string, string | undefined>>
      /** Set on the reply to the client, instead of the instance's; `undefined` removes. `set-cookie` is added to the instance's cookies. */
      readonly replyHeaders: Readonly<Record<string, string | undefined>>
    }
  | {
      readonly kind: 'refuse'
      readonly status: number
      readonly error: AlthingError
      readonly replyHeaders: Readonly<Record<string, string>>
    }

export interface AttemptFailure {
  /** `connect`: nothing was sent, so the instance cannot have acted. `reply`: the request was sent, in part or whole, and no reply's head came. */
  readonly phase: 'connect' | 'reply'
  /** `too-large`: the head of the reply is over the data path's bound, which another instance's would be too. */
  readonly kind: 'refused' | 'timeout' | 'reset' | 'malformed' | 'too-large'
  readonly message: string
  /** The request, body included, can be sent again. */
  readonly canReplay: boolean
  /** The instance closed a kept connection just as the request came: this says nothing of its health, and a new connection may serve. */
  readonly wasIdle: boolean
  /** The gateway itself had no free file descriptor. */
  readonly isLocal?: boolean
}

/**
 * `replied`: the whole reply was passed on, or the tunnel ended. `refused`: the handler's, or the data path's own refusal (too large, malformed).
 * `broken`: the instance broke off inside the reply. `abandoned`: the client went away first.
 */
export type ExchangeEnd = 'replied' | 'refused' | 'broken' | 'abandoned'
