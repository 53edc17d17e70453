export {
  createExpressSessionStore as createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from '../frameworks/sessions/session-store.ts'
export { createHttpCache, type HttpCache, type HttpCacheOptions } from '../cache/http/http-cache.ts'
export type { HealthRules } from '../frameworks/health.ts'
export {
  createNodeMiddleware as createMiddleware,
  type NodeMiddleware,
} from '../frameworks/node-middleware.ts'
export {
  type AlthingFeatures,
  AlthingModule,
  type AlthingModuleAsyncOptions,
} from '../frameworks/nest/nest-module.ts'
export type { AlthingModuleOptions } from '../frameworks/nest/nest-root.ts'
export { Cron, type CronOptions, Process } from '../frameworks/nest/nest-workers.ts'
export {
  Cached,
  currentLock,
  InjectCache,
  InjectQueue,
  Locked,
} from '../frameworks/nest/method-decorators.ts'
export { Idempotent, RateLimit } from '../frameworks/nest/route-decorators.ts'
export { cacheToken, queueToken } from '../frameworks/nest/tokens.ts'
export type { LockRules } from '../frameworks/locks/route-lock.ts'
export type { MiddlewareOptions } from '../frameworks/request-guard.ts'
export type { RequestLimitRules } from '../frameworks/request-limit.ts'
export { type CallScope, currentScope } from '../resilience/call-scope.ts'
export type { IdempotencyOptions } from '../frameworks/idempotency/idempotent-requests.ts'
export { createNestIdempotency as createIdempotency } from '../frameworks/idempotency/node-idempotency.ts'
