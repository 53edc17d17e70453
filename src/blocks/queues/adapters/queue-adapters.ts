import { lateModule } from '../../../core/base/late-module.ts'
import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

/** Loads the job store of each engine that has its own. Other engines keep jobs in the store's keys. */
export const queueAdapters: EngineAdapters = {
  localJobs: async (...given) =>
    (await lateModule(() => import('./store/local-jobs.ts'))).localJobs(...given),
  clusterJobs: async (...given) =>
    (await lateModule(() => import('./store/cluster-jobs.ts'))).openClusterJobs(...given),
  redisJobs: async (options) => new (await import('./redis/redis-jobs.ts')).RedisJobs(options),
  postgresJobSchema: async () => (await import('./postgres/job-schema.ts')).jobSchema,
  postgresJobs: async (access) => (await import('./postgres/interim-jobs.ts')).openTablesOrKeys(access),
}
