import type { MigrationSeries } from '../../../../engines/postgres/migrations.ts'
import { bookkeeping } from './sql/bookkeeping.ts'
import { changing } from './sql/changing.ts'
import { claiming } from './sql/claiming.ts'
import { loneJobs } from './sql/lone-jobs.ts'
import { lookups } from './sql/lookups.ts'
import { notedDeliveries } from './sql/noted-deliveries.ts'
import { plainCalls } from './sql/plain-calls.ts'
import { reading } from './sql/reading.ts'
import { runJobs, running } from './sql/running.ts'
import { staging } from './sql/staging.ts'
import { storeKeys } from './sql/store-keys.ts'
import { tables, terms } from './sql/tables.ts'

/** Numbered apart from the store's migrations, since a program refuses a store whose version it does not know. */
export const jobSchema: MigrationSeries = {
  table: 'job_migrations',
  migrations: [
    {
      version: 1,
      name: 'jobs, queues and the functions that change them',
      sql: (schema) =>
        `set local search_path = ${schema}, pg_temp;` +
        [tables, terms, bookkeeping, changing, claiming, running, staging, reading].join('') +
        runJobs(schema) +
        storeKeys(schema),
    },
    {
      version: 2,
      name: 'lookups by name, and a procedure for plain calls',
      sql: (schema) => `set local search_path = ${schema}, pg_temp;${lookups}${plainCalls(schema)}`,
    },
  ],
  patch: (schema) => `${notedDeliveries(schema)};${loneJobs()}`,
}
