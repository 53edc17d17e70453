import type { BlockSchema } from '../../../../engines/postgres/block-tables.ts'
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
    sequenceCatchUp(schema, 'log_staged', 'seq', 'busy'),
  patchMark: 'log_late_append',
}
