export {
  createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from '../sessions/session-store.ts'
export {
  createFastifyMiddleware as createMiddleware,
  type FastifyMiddleware,
} from './fastify-plugin.ts'
export type { HealthRules } from '../health.ts'
export type { MiddlewareOptions } from '../request-guard.ts'
export type { RequestLimitRules } from '../request-limit.ts'
export { type CallScope, currentScope } from '../../core/block/call-scope.ts'
export type { IdempotencyOptions } from '../idempotency/idempotent-requests.ts'
export { createNodeIdempotency as createIdempotency } from '../idempotency/node-idempotency.ts'
export type { RouteLockOptions } from '../locks/route-lock.ts'
export { withFastifyLock as withLock } from '../locks/locked-handlers.ts'
export { createFastifyPlugin as createPlugin } from './fastify-app.ts'
export type { HttpCacheOptions } from '../../blocks/cache/http/http-cache.ts'
export {
  createFastifyHttpCache as createHttpCache,
  type FastifyHttpCache,
} from './fastify-http-cache.ts'
