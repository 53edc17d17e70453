import type { AlthingError } from './errors.ts'
import type { Duration } from '../base/duration.ts'

/**
 * The data plane of the gateway: an HTTP and WebSocket reverse proxy. A {@link ProxyHandler} decides routing
 * and retries. The proxy strips hop-by-hop headers, limits message sizes, applies backpressure, and rejects
 * malformed requests with 400.
 */
export interface HttpProxyHost {
  /** Starts the proxy. Rejects with `unavailable` if the address cannot be bound. */
  listen(options: HttpProxyOptions, handler: ProxyHandler): Promise<HttpProxyServer>
}

export interface HttpProxyOptions {
  /** The address to listen on, as `host:port`. Port 0 picks a free port. */
  readonly address: string
  /** The maximum size of a request body in bytes. Larger requests get status 413. Default 16 MiB. */
  readonly maxRequestBodyBytes?: number
  /** Request bodies up to this size are buffered so that they can be retried. Default 64 KiB. */
  readonly maxReplayBytes?: number
  /** The maximum number of client connections. Further ones are closed. Default 65,536. */
  readonly maxClientConnections?: number
  /**
   * The maximum number of connections to each instance for ordinary requests. Further requests wait for up to
   * `replyTimeout`. Default 4,096.
   */
  readonly maxInstanceConnections?: number
  /** The timeout for connecting to an instance. Default `'2s'`. */
  readonly connectTimeout?: Duration
  /** The timeout from the end of the request to the response headers. Default `'30s'`. */
  readonly replyTimeout?: Duration
  /** The idle timeout within a response body, including server-sent events. Default `'5m'`. */
  readonly bodyTimeout?: Duration
  /**
   * The idle timeout within a request body. It also limits the time for request headers, up
   * to 20 seconds. Default `'1m'`.
   */
  readonly requestTimeout?: Duration
  /** Enables HTTPS with HTTP/2 and HTTP/1.1. Default: unencrypted HTTP/1.1. */
  readonly tls?: ServerTls
}

export interface ServerTls {
  /** The certificates. A client gets the first that matches its SNI host name, or else the first in the list. */
  readonly certificates: readonly ServerCertificate[]
}

/** A PEM certificate chain and its key, as strings or file paths. Files are reloaded when they change. */
export type ServerCertificate =
  { readonly certFile: string; readonly keyFile: string } | { readonly cert: string; readonly key: string }

export interface HttpProxyServer {
  /** The bound address, as `host:port`. */
  readonly address: string
  /** Keeps connections only to these instances. Others are closed as soon as they are idle. */
  retain(addresses: ReadonlySet<string>): void
  /**
   * Stops accepting connections, and waits for the requests and tunnels in flight. Those left after
   * `withinMs` are closed. Every `idleMs`, so are tunnels and GET event streams that have carried no data
   * since the last check. Idempotent.
   */
  drain(withinMs: number, idleMs?: number): Promise<void>
  /** Closes all connections immediately. Idempotent. */
  close(): Promise<void>
}

/** HTTP headers by lower-case name. Repeats are joined with `, `, except `set-cookie`, which is an array. */
export type HttpHeaders = Readonly<Record<string, string | readonly string[] | undefined>>

export interface ProxyRequest {
  readonly method: string
  /** Path and query; starts with `/`, or is `*` with the method OPTIONS. */
  readonly target: string
  readonly headers: HttpHeaders
  /** The peer's IP address without the port, or `''` if it has already disconnected. */
  readonly remoteAddress: string
  /** True for a WebSocket handshake. After status 101, bytes are relayed both ways until one side closes. */
  readonly isUpgrade: boolean
  /** The client's connection is secured by TLS. */
  readonly isSecure?: boolean
  /** The HTTP version: `1.0`, `1.1` or `2`. */
  readonly httpVersion?: string
}

export interface ProxyHandler {
  /** Called once per well-formed request. Must not throw. */
  begin(request: ProxyRequest): ProxyExchange
}

/**
 * The callbacks that control one proxied request. Once `ready` has resolved, the proxy calls `next`, then
 * `failed` and `next` again for each failed attempt, then `answered` at most once, and finally `ended`. None
 * may throw.
 */
export interface ProxyExchange {
  /**
   * If set, the proxy waits for this promise before it forwards the request, for example to verify a token.
   * It must not reject.
   */
  readonly ready?: Promise<void> | undefined
  /** Decides whether to forward or reject the request. It must not reject. */
  next(): ProxyStep | Promise<ProxyStep>
  /** The last attempt failed before any byte of a reply was passed on. */
  failed(failure: AttemptFailure): void
  /** Called after `hedgeAfterMs`. Returns a second instance to send the request to, or `undefined`. */
  hedge?(): ForwardStep | undefined
  /** Called when one of two hedged attempts fails or loses. The other continues. */
  dropped?(which: 'first' | 'hedge', failure: AttemptFailure | undefined): void
  /** Called when the response headers arrive. The status is 101 for an established tunnel. */
  answered(status: number): void
  /** Called exactly once, when the exchange ends. */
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
      /** Overrides the proxy's `replyTimeout` for this attempt. */
      readonly replyTimeoutMs?: number
      /** When aborted before the response starts, fails the attempt with `timeout`. */
      readonly signal?: AbortSignal
      /** Calls {@link ProxyExchange.hedge} if no response has started after this many milliseconds. */
      readonly hedgeAfterMs?: number | undefined
      /**
       * Headers to set on the upstream request, by lowercase name. They replace the client's; `undefined`
       * removes a header.
       */
      readonly requestHeaders: Readonly<Record<string, string | undefined>>
      /**
       * Headers to set on the response. They replace the instance's, except that `set-cookie` is appended;
       * `undefined` removes a header.
       */
      readonly replyHeaders: Readonly<Record<string, string | undefined>>
    }
  | {
      readonly kind: 'refuse'
      readonly status: number
      readonly error: AlthingError
      readonly replyHeaders: Readonly<Record<string, string>>
    }

export interface AttemptFailure {
  /** `connect`: nothing was sent, so the instance cannot have acted. `reply`: no response came to what was sent. */
  readonly phase: 'connect' | 'reply'
  /** The kind of failure. `too-large` means that the response headers exceed the proxy's limit. */
  readonly kind: 'refused' | 'timeout' | 'reset' | 'malformed' | 'too-large'
  readonly message: string
  /** The request, body included, can be sent again. */
  readonly canReplay: boolean
  /** True if the instance closed an idle connection just as the request was sent. A new one may succeed. */
  readonly wasIdle: boolean
  /** The instance's address is not `HOST:PORT`. */
  readonly hasBadAddress?: boolean
  /** The gateway itself had no free file descriptor. */
  readonly isLocal?: boolean
}

/**
 * How a proxied request ended. `replied`: the whole response was forwarded, or the tunnel closed. `refused`:
 * the proxy rejected the request, for example as too large or malformed. `broken`: the upstream failed in the
 * middle of its response. `abandoned`: the client disconnected first.
 */
export type ExchangeEnd = 'replied' | 'refused' | 'broken' | 'abandoned'
