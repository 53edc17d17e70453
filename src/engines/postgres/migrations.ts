import { functions, type MigrationSeries } from './migration-sql.ts'
import { applying } from './sql/applying.ts'
import { hasFunction, hasRelation } from './sql/catalog.ts'
import { flushMarks } from './sql/flush-marks.ts'
import { flushedReads } from './sql/flushed-reads.ts'
import { applyTxn } from './sql/inlined-writes.ts'
import { keeping } from './sql/keeping.ts'
import { keptCounts, keyCountsTable } from './sql/kept-counts.ts'
import { finishRestore, restorableLeases } from './migrations/older-dump.ts'
import { pagedReads } from './sql/paged-reads.ts'
import { plainTxn } from './sql/plain-txn.ts'
import { putting } from './sql/putting.ts'
import { readHistory } from './sql/read-history.ts'
import { comparesHold, rangeReply, reading } from './sql/reading.ts'
import { lateSweeps, lateWrites, sharedSyncs } from './sql/shared-syncs.ts'
import { tables } from './sql/tables.ts'
import { viewGrants } from './sql/view-grants.ts'
import { watchedSpans } from './sql/watched-spans.ts'
import { writing } from './sql/writing.ts'

/**
 * Installs the three functions that the queues redefine once their tables exist (see their `store-keys.ts`). In that
 * case, it only updates the store's own part, `apply_commands`.
 */
const unlessJobs = (schema: string, channel: string): string => `
if ${hasFunction(schema, 'apply_commands')} then ${applying(schema, channel, 'apply_commands')}
else ${applying(schema, channel, 'apply_batch')}${comparesHold(schema)}${rangeReply(schema)}
end if;`

const reads = [reading, flushedReads, pagedReads, readHistory]
const writes = [writing, applyTxn, unlessJobs, putting, plainTxn, lateWrites]
const upkeep = [flushMarks, watchedSpans, keeping, lateSweeps]

/** The migrations that create and update the store's tables and functions. */
export const storeSchema: MigrationSeries = {
  table: 'migrations',
  migrations: ({ schema, channel }) => [
    { name: 'keys, history, leases, sessions and the functions that change them', sql: tables(schema) },
    // The index kept a client's row from being updated in place.
    { name: 'puts by a function of their own', sql: 'drop index sessions_by_use;' },
    {
      name: 'flush marks',
      isApplied: hasRelation(schema, 'store_head'),
      sql: sharedSyncs(schema),
      commitsWithNext: true,
    },
    {
      name: 'kept counts',
      isApplied: hasRelation(schema, 'key_counts'),
      sql: keyCountsTable,
      commitsWithNext: true,
    },
    finishRestore(schema),
    functions(schema, 'keep_alive', [
      keptCounts,
      ...[...reads, ...writes, ...upkeep].map((part) => part(schema, channel)),
    ]),
    viewGrants(schema),
    restorableLeases(schema),
  ],
}
