import type { Duration } from '../../../core/base/duration.ts'
import type { RoutingOptions } from '../gateway-options.ts'
import type { Priority } from '../admission/load-shedding.ts'

/** Options of a service that plain JSON can say, and that are neither secret nor the whole gateway's. */
export type ServiceRouting = {
  readonly [Name in keyof RoutingOptions as Name extends 'trustedProxies' | 'cookie' | 'token' | 'priority'
    ? never
    : Extract<RoutingOptions[Name], (...args: never[]) => unknown> extends never
      ? Name
      : never]: RoutingOptions[Name]
}

/** Fields by name; null removes the field. */
export type FieldChanges = Readonly<Record<string, string | null>>

/**
 * Sends some requests to a service. Of all rules that fit a request the most specific wins, whatever their order: first by host, then by path, method and
 * fields. Options for the service count for all of its rules, and stand in one of them.
 */
export interface GatewayRule extends ServiceRouting {
  readonly service: string
  /** Shown by `why`. Default: host and path. */
  readonly name?: string
  /** `shop.example.com`, or `*.example.com` for all names below it. Default: any. */
  readonly host?: string
  /** Whole segments: `/orders` fits `/orders/7`, not `/orders-old`. Default `/`. */
  readonly path?: string
  /** The path fits as a whole only. Default false. */
  readonly exact?: boolean
  /** `GET` includes `HEAD`. Default: any. */
  readonly methods?: readonly string[]
  /** Fields that the request must have, with these values. */
  readonly ifHeaders?: Readonly<Record<string, string>>
  /** The instance gets the path without that of the rule, which `x-forwarded-prefix` names. Default false. */
  readonly stripPrefix?: boolean
  readonly setRequestHeaders?: FieldChanges
  readonly setReplyHeaders?: FieldChanges
  /** Of these requests. Default: as for the gateway. */
  readonly priority?: Priority
  /** For the head of a reply. Default: `limits.replyTimeoutMs` of the gateway. */
  readonly replyTimeout?: Duration
}
