export { type BalancerName, balancerNames } from '../coordination/discovery/balancing-policies.ts'
export {
  createGateway,
  type Gateway,
  type GatewayDependencies,
  type GatewayOptions,
  type GatewayServiceView,
  type RoutedGatewayOptions,
  type RouteExplanation,
  type RuleSource,
  type WhyQuestion,
} from './gateway.ts'
export type { GatewayMetrics } from './gateway-metrics.ts'
export { gatewayDefaults, type RoutingOptions } from './gateway-options.ts'
export type { Priority } from './admission/load-shedding.ts'
export type { StickyCookieOptions } from './clients/sticky-cookie.ts'
export type { TokenOptions } from './clients/token-identity.ts'
export type { InstanceView, MoveCause, Route, RouteReason } from './balancing/gateway-policy.ts'
export type { ClientIdentity } from './clients/client-identity.ts'
export type { FieldChanges, GatewayRule, ServiceRouting } from './rules/gateway-rule.ts'
export { gatewayRules } from './rules/gateway-rule-schema.ts'
export type { RequestExplanation, RouteAttempt, RouteRecord } from './requests/recent-routes.ts'
export { HashRing, type HashRingOptions, hashRingDefaults } from '../protocols/ring/hash-ring.ts'
export { createKeyHash, type KeyHash } from '../protocols/ring/key-hash.ts'
export { jumpBucketsMax, jumpHash } from '../protocols/ring/jump-hash.ts'
export { Rendezvous } from '../protocols/ring/rendezvous.ts'
export type {
  AcceptOptions,
  DrainOptions,
  Session,
  Sessions,
  SessionsOptions,
  WorkerSocket,
} from './sessions/session-types.ts'
