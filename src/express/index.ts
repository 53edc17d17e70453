export {
  createExpressSessionStore as createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from '../frameworks/sessions/session-store.ts'
export { createHttpCache, type HttpCache, type HttpCacheOptions } from '../cache/http/http-cache.ts'
export type { HealthRules } from '../frameworks/health.ts'
export { createExpressMiddleware as createMiddleware } from '../frameworks/express-middleware.ts'
export type { NodeMiddleware } from '../frameworks/node-middleware.ts'
export type { MiddlewareOptions } from '../frameworks/request-guard.ts'
export type { RequestLimitRules } from '../frameworks/request-limit.ts'
export { type CallScope, currentScope } from '../resilience/call-scope.ts'
export type { IdempotencyOptions } from '../frameworks/idempotency/idempotent-requests.ts'
export { createNodeIdempotency as createIdempotency } from '../frameworks/idempotency/node-idempotency.ts'
export type { RouteLockOptions } from '../frameworks/locks/route-lock.ts'
export { withExpressLock as withLock } from '../frameworks/locks/locked-handlers.ts'
