import { applying } from './sql/applying.ts'
import { readHistory } from './sql/read-history.ts'
import { inlinedWrites } from './sql/inlined-writes.ts'
import { keeping } from './sql/keeping.ts'
import { pagedReads } from './sql/paged-reads.ts'
import { plainTxn } from './sql/plain-txn.ts'
import { putting } from './sql/putting.ts'
import { reading } from './sql/reading.ts'
import { sharedSyncs } from './sql/shared-syncs.ts'
import { tables } from './sql/tables.ts'
import { viewGrants } from './sql/view-grants.ts'
import { writing } from './sql/writing.ts'

export interface Migration {
  readonly version: number
  readonly name: string
  /** Returns the migration's SQL, given the quoted schema name and the channel for change notifications. */
  readonly sql: (schema: string, channel: string) => string
}

export interface MigrationSeries {
  /** The table that records the applied migrations. */
  readonly table: string
  readonly migrations: readonly Migration[]
  /** The oldest schema version that a client can use without migrating. Default: the newest version. */
  readonly oldestUsable?: number | undefined
  /**
   * Idempotent SQL for an optional improvement. It has no version, because older releases refuse versions
   * that they do not know. If it fails, the next client to open tries again.
   */
  readonly patch?: (schema: string, channel: string) => string
}

/** In order, without gaps. One that has been released is never changed: what must become different takes another. */
const migrations: readonly Migration[] = [
  {
    version: 1,
    name: 'keys, history, leases, sessions and the functions that change them',
    sql: (schema, channel) =>
      tables(schema) +
      reading(schema) +
      writing(schema) +
      applying(schema, channel) +
      keeping(schema, channel),
  },
  { version: 2, name: 'puts by a function of their own', sql: putting },
]

export const storeSchema: MigrationSeries = {
  table: 'migrations',
  migrations,
  patch: (schema, channel) =>
    `select pg_advisory_xact_lock(hashtextextended('${schema}_patch', 0));` +
    inlinedWrites(schema) +
    plainTxn(schema, channel) +
    readHistory(schema) +
    sharedSyncs(schema, channel) +
    pagedReads(schema) +
    viewGrants(schema),
}
