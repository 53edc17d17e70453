// Caches: in memory, shared through the store, replicated among a group's members, and for HTTP responses.
export { createHttpCache, createMemoryCache } from './adapters/process-caches.ts'
export { BloomFilter, type BloomFilterOptions } from './bloom-filter.ts'
export { type CacheServiceOptions, CacheService, cacheRequirements } from './cache-service.ts'
export { cacheDefaults } from './cache-settings.ts'
export type {
  Cache,
  CacheOptions,
  CacheStatistics,
  GetOptions,
  HotKey,
  KeepOptions,
  Load,
  LoadContext,
  MemoryOptions,
  Save,
  SetOptions,
  SourceContext,
  WarmOptions,
  WrapOptions,
} from './cache-types.ts'
export {
  type CachePolicy,
  type CacheStats,
  type EntryOptions,
  type LeaveReason,
  type MemoryCache,
  memoryCacheDefaults,
  type MemoryCacheOptions,
} from './memory/memory-cache.ts'
export {
  type HttpCache,
  httpCacheDefaults,
  type HttpCacheOptions,
} from './http/http-cache.ts'
export type { FetchHandler } from './http/fetch-handler.ts'
export type { NodeMiddleware } from './http/node-middleware.ts'
export type { PageStatistics } from './http/page-cache.ts'
export type { SharedPage } from './http/page-storage.ts'
export {
  type Conflict,
  type ConflictPolicy,
  openReplicatedCache,
  ReplicatedCache,
  type ReplicatedCacheDependencies,
  replicatedCacheLimits,
  type ReplicatedCacheOptions,
  type ReplicatedCacheStats,
} from './replicated/replicated-cache.ts'
