export {
  createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from '../frameworks/sessions/session-store.ts'
export {
  createFastifyMiddleware as createMiddleware,
  type FastifyMiddleware,
} from '../frameworks/fastify-plugin.ts'
export type { HealthRules } from '../frameworks/health.ts'
export type { MiddlewareOptions } from '../frameworks/request-guard.ts'
export type { RequestLimitRules } from '../frameworks/request-limit.ts'
export { type CallScope, currentScope } from '../resilience/call-scope.ts'
export type { IdempotencyOptions } from '../frameworks/idempotency/idempotent-requests.ts'
export { createNodeIdempotency as createIdempotency } from '../frameworks/idempotency/node-idempotency.ts'
export type { RouteLockOptions } from '../frameworks/locks/route-lock.ts'
export { withFastifyLock as withLock } from '../frameworks/locks/locked-handlers.ts'
export { createFastifyPlugin as createPlugin } from '../frameworks/fastify-app.ts'
export type { HttpCacheOptions } from '../cache/http/http-cache.ts'
export {
  createFastifyHttpCache as createHttpCache,
  type FastifyHttpCache,
} from '../frameworks/fastify-http-cache.ts'
