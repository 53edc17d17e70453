export { createHttpCache, type HttpCache, type HttpCacheOptions } from '../cache/http/http-cache.ts'
export type { HealthRules } from '../frameworks/health.ts'
export {
  type AlthingEnv,
  createHonoMiddleware as createMiddleware,
  type HonoMiddleware,
} from '../frameworks/hono-middleware.ts'
export type { MiddlewareOptions } from '../frameworks/request-guard.ts'
export type { RequestLimitRules } from '../frameworks/request-limit.ts'
export { type CallScope, currentScope } from '../resilience/call-scope.ts'
export type { IdempotencyOptions } from '../frameworks/idempotency/idempotent-requests.ts'
export { createHonoIdempotency as createIdempotency } from '../frameworks/idempotency/hono-idempotency.ts'
export type { RouteLockOptions } from '../frameworks/locks/route-lock.ts'
export { withHonoLock as withLock } from '../frameworks/locks/locked-handlers.ts'
