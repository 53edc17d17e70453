// The migrations that create and upgrade the job tables and functions. The SQL itself is in `sql/`. Most of it takes
// `marks`: fragments that record up to where the store is durable. A store without that feature gets `noMarks`.
import { functions, type MigrationSeries } from '../../../../engines/postgres/migration-sql.ts'
import { hasFunction, hasRelation } from '../../../../engines/postgres/sql/catalog.ts'
import { commitTriggers } from '../../../../engines/postgres/sql/commit-triggers.ts'
import { sequenceCatchUp } from '../../../../engines/postgres/sql/sequence-catch-up.ts'
import {
  functionsWithoutMarks,
  type Marks,
  noMarks,
  withMarks,
} from '../../../../engines/postgres/sql/without-marks.ts'
import { bookkeeping } from './sql/bookkeeping.ts'
import { changing } from './sql/changing.ts'
import { claiming } from './sql/claiming.ts'
import { queueColumns, sessionColumns, stagedColumns } from './sql/hot-rows.ts'
import { checkStagedEnd, notedDeliveries, stagedEndTrigger } from './sql/noted-deliveries.ts'
import { offers } from './sql/offers.ts'
import { plainCalls } from './sql/plain-calls.ts'
import { reading } from './sql/reading.ts'
import { runJobs, running } from './sql/running.ts'
import { singleAdd } from './sql/single-add.ts'
import { staging } from './sql/staging.ts'
import { storeKeys } from './sql/store-keys.ts'
import { tables, terms } from './sql/tables.ts'

// Older migrations have left these comments on functions. A new schema must equal an upgraded one, so it gets them too.
const comments = ['apply_steps', 'save_queue', 'pick_in_turns', 'record_lanes'].map(
  (name) => `comment on function ${name} is 'Has a shortcut for lone jobs';`,
)
const functionSources = (schema: string, marks: Marks) => [
  ...[terms, bookkeeping, changing, claiming(marks), offers, running(marks), staging],
  ...[checkStagedEnd, reading].map((part) => part(marks)),
  ...[runJobs, plainCalls, singleAdd, storeKeys].map((part) => part(schema, marks)),
  ...comments,
]

const numberedMigrations = (marks: Marks) => [
  {
    name: 'jobs, queues and the functions that change them',
    sql: `${tables}${stagedEndTrigger(marks)}\nalter function apply_batch rename to apply_commands;`,
  },
  // This only keeps its number: the functions are now installed together, below.
  { name: 'lookups by name, and a procedure for plain calls', sql: '' },
]
const sequences = (schema: string) => [
  sequenceCatchUp(schema, 'job_queues', 'number', 'needs-index'),
  sequenceCatchUp(schema, 'job_staged', 'seq', 'busy'),
]

/** These migrations are numbered apart from the store's, since a program refuses a store version it does not know. */
export const jobSchema: MigrationSeries = {
  table: 'job_migrations',
  migrations: ({ schema }) => [
    ...numberedMigrations(withMarks(schema)),
    // Running calls lock the tables in different orders, so each is altered alone. Older functions work after each step.
    { name: 'jobs with notes', isApplied: hasRelation(schema, 'jobs_with_notes'), sql: notedDeliveries },
    { name: 'eras of queues', isApplied: hasFunction(schema, 'queue_row'), sql: queueColumns },
    { name: 'eras of sessions', isApplied: hasFunction(schema, 'session_row'), sql: sessionColumns },
    { name: 'writers of staged jobs', isApplied: hasFunction(schema, 'has_staged'), sql: stagedColumns },
    functions(schema, 'apply_call', functionSources(schema, withMarks(schema))),
    ...sequences(schema),
    commitTriggers(schema, {
      table: 'job_staged',
      event: 'insert',
      runs: 'check_staged_end',
      when: 'new.delivery is not null',
    }),
  ],
  withoutMarks: ({ schema }) => [
    ...numberedMigrations(noMarks),
    functionsWithoutMarks(schema, 'run_plain_jobs', [
      notedDeliveries,
      queueColumns,
      sessionColumns,
      stagedColumns,
      ...functionSources(schema, noMarks),
    ]),
    ...sequences(schema),
  ],
}
