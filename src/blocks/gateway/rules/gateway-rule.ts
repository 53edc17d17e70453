import type { Duration } from '../../../core/base/duration.ts'
import type { RoutingOptions } from '../gateway-options.ts'
import type { Priority } from '../admission/load-shedding.ts'

/** The routing options that a rule can set for its service. Excludes functions, secrets and gateway-wide ones. */
export type ServiceRouting = {
  readonly [Name in keyof RoutingOptions as Name extends 'trustedProxies' | 'cookie' | 'token' | 'priority'
    ? never
    : Extract<RoutingOptions[Name], (...args: never[]) => unknown> extends never
      ? Name
      : never]: RoutingOptions[Name]
}

/** Header values by name. `null` removes the header. */
export type FieldChanges = Readonly<Record<string, string | null>>

/** Says which actor a request is for. */
export interface ActorRouting {
  /** The actor type's name, as passed to `althing.actors.open()`. */
  readonly type: string
  /**
   * Where to find the actor's id: the path segment after the rule's `path`, the client's user id, a header or
   * a query parameter. Default: `'path'`.
   */
  readonly idFrom?: 'path' | 'user' | `header:${string}` | `query:${string}`
}

/**
 * Routes matching requests to a service. The most specific rule wins, by host, then path, method and headers.
 * Routing options set in one rule apply to its whole service.
 */
export interface GatewayRule extends ServiceRouting {
  /** The service to route to, by its name in discovery. Its instances must serve plain HTTP at `host:port`. */
  readonly service: string
  /** The rule's name, shown by `why`. Default: its host and path. */
  readonly name?: string
  /** The host to match, such as `shop.example.com` or `*.example.com`. Default: any. */
  readonly host?: string
  /** The path prefix, by whole segments: `/orders` matches `/orders/7` but not `/orders-old`. Default: `'/'`. */
  readonly path?: string
  /** Matches only the exact path, not paths below it. Default: false. */
  readonly exact?: boolean
  /** The HTTP methods to match. `GET` includes `HEAD`. Default: any. */
  readonly methods?: readonly string[]
  /** Headers that the request must have, with exactly these values. */
  readonly ifHeaders?: Readonly<Record<string, string>>
  /** Removes the rule's path from the forwarded request, and sends it in `x-forwarded-prefix`. Default: false. */
  readonly stripPrefix?: boolean
  /** Headers to set on the forwarded request. `null` removes one. */
  readonly setRequestHeaders?: FieldChanges
  /** Headers to set on the response. `null` removes one. */
  readonly setReplyHeaders?: FieldChanges
  /**
   * Sends each request to the instance that hosts its actor, or balances it as usual if that instance is
   * unknown or unavailable. Hosts must pass `instance` to `host()`, and the gateway needs `store`.
   */
  readonly actor?: ActorRouting
  /** The load-shedding priority of matching requests. Default: the gateway's. */
  readonly priority?: Priority
  /** How long to wait for response headers. Default: the gateway's `limits.replyTimeout`. */
  readonly replyTimeout?: Duration
}
