import type { BlockSchema } from '../../../../engines/postgres/block-tables.ts'
import { commitTriggers } from '../../../../engines/postgres/sql/commit-triggers.ts'
import { hasFunction } from '../../../../engines/postgres/sql/edit-function.ts'
import { isLate } from '../../../../engines/postgres/sql/flush-marks.ts'
import { sequenceCatchUp } from '../../../../engines/postgres/sql/sequence-catch-up.ts'
import { appending } from './sql/appending.ts'
import { deleting } from './sql/deleting.ts'
import { events } from './sql/events.ts'
import { joinedReads } from './sql/joined-reads.ts'
import { lateAppends } from './sql/late-appends.ts'
import { reading } from './sql/reading.ts'
import { staging } from './sql/staging.ts'
import { tables } from './sql/tables.ts'

/** Numbered apart from the store's migrations, so releases without topics still open the schema. */
export const logSchema: BlockSchema = {
  table: 'log_migrations',
  contents: 'topics',
  alternative: "log: 'kafka://…'",
  migrations: [
    {
      version: 1,
      name: 'topics, their messages and the functions that change them',
      sql: (schema, channel) =>
        `set local search_path = ${schema}, pg_temp;${tables}${appending}${reading}${deleting}${events(channel)}${staging}${joinedReads}`,
    },
  ],
  patch: (schema) =>
    lateAppends(schema) +
    sequenceCatchUp(schema, 'log_partitions', 'id', 'indexed') +
    sequenceCatchUp(schema, 'log_staged', 'seq', 'busy') +
    commitTriggers(
      schema,
      hasFunction(schema, 'log_late_append'),
      { table: 'log_staged_events', event: 'insert', runs: 'log_commit_events' },
      { table: 'store_head', event: 'update', runs: 'mark_at_commit', when: `not ${isLate}` },
      { table: 'log_partitions', event: 'update', runs: 'log_mark_change', when: `not ${isLate}` },
    ),
  patchMark: 'log_late_append',
}
