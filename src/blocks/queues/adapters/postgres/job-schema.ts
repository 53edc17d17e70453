import type { MigrationSeries } from '../../../../engines/postgres/migrations.ts'
import { commitTriggers } from '../../../../engines/postgres/sql/commit-triggers.ts'
import { hasFunction, patchOnce } from '../../../../engines/postgres/sql/edit-function.ts'
import { sequenceCatchUp } from '../../../../engines/postgres/sql/sequence-catch-up.ts'
import { hasSharedSyncs } from '../../../../engines/postgres/sql/shared-syncs.ts'
import { bookkeeping } from './sql/bookkeeping.ts'
import { changing } from './sql/changing.ts'
import { claiming } from './sql/claiming.ts'
import { hotRows, queueColumns, sessionColumns, stagedColumns } from './sql/hot-rows.ts'
import { lateCalls } from './sql/late-calls.ts'
import { loneJobs } from './sql/lone-jobs.ts'
import { lookups } from './sql/lookups.ts'
import { notedDeliveries } from './sql/noted-deliveries.ts'
import { offers } from './sql/offers.ts'
import { plainCalls } from './sql/plain-calls.ts'
import { reading } from './sql/reading.ts'
import { runJobs, running } from './sql/running.ts'
import { singleAdd } from './sql/single-add.ts'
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
  patch: (schema) =>
    `${notedDeliveries(schema)};${loneJobs()}${fleetPatches(schema)}` +
    sequenceCatchUp(schema, 'job_queues', 'number', 'needs-index') +
    sequenceCatchUp(schema, 'job_staged', 'seq', 'busy') +
    commitTriggers(schema, hasFunction(schema, 'announce_staged'), {
      table: 'job_staged',
      event: 'insert',
      runs: 'check_staged_end',
      when: 'new.delivery is not null',
    }),
}

/** Running calls lock the tables in different orders, so each table is altered in a transaction of its own. Released functions work after each step. */
function fleetPatches(schema: string): string {
  const needs = `${hasSharedSyncs(schema)} and ${hasFunction(schema, 'run_plain_jobs')}`
  return Object.entries({
    queue_row: queueColumns,
    session_row: sessionColumns,
    has_staged: stagedColumns,
    announce_staged: hotRows + offers + lateCalls(schema) + singleAdd(schema),
  })
    .map(([mark, sql]) => `begin; commit;${patchOnce(schema, 'job_queues', mark, sql, needs)}`)
    .join('')
}
