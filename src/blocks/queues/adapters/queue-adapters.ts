import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

/** The job store of each engine that has its own. */
export const queueAdapters: EngineAdapters = {
  redisJobs: async (options) => new (await import('./redis/redis-jobs.ts')).RedisJobs(options),
  postgresJobs: async (access) => (await import('./postgres/postgres-jobs.ts')).openPostgresJobs(access),
}
