import type { BlockSchema } from '../../../../engines/postgres/block-tables.ts'
import { functions } from '../../../../engines/postgres/migration-sql.ts'
import { commitTriggers } from '../../../../engines/postgres/sql/commit-triggers.ts'
import { hasFunction } from '../../../../engines/postgres/sql/catalog.ts'
import { isLate } from '../../../../engines/postgres/sql/flush-marks.ts'
import { sequenceCatchUp } from '../../../../engines/postgres/sql/sequence-catch-up.ts'
import {
  functionsWithoutMarks,
  type Marks,
  noMarks,
  withMarks,
} from '../../../../engines/postgres/sql/without-marks.ts'
import { undoStoreEdit } from './migrations/store-edit.ts'
import { appending } from './sql/appending.ts'
import { deleting } from './sql/deleting.ts'
import { events } from './sql/events.ts'
import { joinedReads } from './sql/joined-reads.ts'
import { flushedPartition, lateAppends, partitionMarks } from './sql/late-appends.ts'
import { reading } from './sql/reading.ts'
import { commitEvents, eventsTrigger, staging } from './sql/staging.ts'
import { tables } from './sql/tables.ts'

/** The SQL of all functions. `Marks` fills in how they use flush marks, which hide writes that are not durable yet. */
const functionsSql = (channel: string, marks: Marks) => [
  ...[appending, reading(marks), deleting, staging, commitEvents(marks), joinedReads(marks)],
  events(channel, marks),
  flushedPartition(marks),
]
const tablesMigration = (marks: Marks) => ({
  name: 'topics, their messages and the functions that change them',
  sql: tables + eventsTrigger(marks),
})
const sequences = (schema: string) => [
  sequenceCatchUp(schema, 'log_partitions', 'id', 'indexed'),
  sequenceCatchUp(schema, 'log_staged', 'seq', 'busy'),
]

/** The migrations of topics' tables. They are numbered apart, so that releases without topics still open the schema. */
export const logSchema: BlockSchema = {
  table: 'log_migrations',
  contents: 'topics',
  alternative: "log: 'kafka://…'",
  migrations: ({ schema, channel }) => [
    tablesMigration(withMarks(schema)),
    {
      name: 'flush marks',
      isApplied: hasFunction(schema, 'log_mark_change'),
      sql: partitionMarks,
      commitsWithNext: true,
    },
    functions(schema, 'log_append', [
      ...functionsSql(channel, withMarks(schema)),
      lateAppends(schema),
      undoStoreEdit(schema),
    ]),
    ...sequences(schema),
    commitTriggers(
      schema,
      { table: 'log_staged_events', event: 'insert', runs: 'log_commit_events' },
      { table: 'store_head', event: 'update', runs: 'mark_at_commit', when: `not ${isLate}` },
      { table: 'log_partitions', event: 'update', runs: 'log_mark_change', when: `not ${isLate}` },
    ),
  ],
  withoutMarks: ({ schema, channel }) => [
    tablesMigration(noMarks),
    functionsWithoutMarks(schema, 'log_append', functionsSql(channel, noMarks)),
    ...sequences(schema),
  ],
  patchMark: 'log_late_append',
}
