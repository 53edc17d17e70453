export {
  createExpressSessionStore as createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from '../sessions/session-store.ts'
export { createHttpCache } from '../../blocks/cache/adapters/process-caches.ts'
export type { HttpCache, HttpCacheOptions } from '../../blocks/cache/http/http-cache.ts'
export type { HealthRules } from '../health.ts'
export {
  createNodeMiddleware as createMiddleware,
  type NodeMiddleware,
} from '../node-middleware.ts'
export {
  type AlthingFeatures,
  AlthingModule,
  type AlthingModuleAsyncOptions,
} from './nest-module.ts'
export type { AlthingModuleOptions } from './nest-root.ts'
export { Cron, type CronOptions, Process, WorkflowMethod } from './nest-workers.ts'
export {
  Cached,
  currentLock,
  InjectCache,
  InjectQueue,
  InjectWorkflow,
  Locked,
} from './method-decorators.ts'
export { Idempotent, RateLimit } from './route-decorators.ts'
export { cacheToken, queueToken, workflowToken } from './tokens.ts'
export type { LockRules } from '../locks/route-lock.ts'
export type { MiddlewareOptions } from '../request-guard.ts'
export type { RequestLimitRules } from '../request-limit.ts'
export { type CallScope, currentScope } from '../../core/block/call-scope.ts'
export type { IdempotencyOptions } from '../idempotency/idempotent-requests.ts'
export { createNestIdempotency as createIdempotency } from '../idempotency/node-idempotency.ts'
