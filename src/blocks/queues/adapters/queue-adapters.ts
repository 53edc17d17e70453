import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

/** The job store of each engine that has its own. */
export const queueAdapters: EngineAdapters = {
  postgresJobs: async (access) => (await import('./postgres/postgres-jobs.ts')).openPostgresJobs(access),
}
