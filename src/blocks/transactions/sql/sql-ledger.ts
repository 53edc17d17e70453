import { parseExactJson, exactJson } from '../../../core/base/exact-json.ts'
import {
  fenceKeptMs,
  isDecided,
  type Ledger,
  type LedgerEntry,
  maxUndecided,
} from '../commit/ledger-participant.ts'
import { neverMs, type SqlTable } from '../../workflows/sql/sql-table.ts'

export const branchColumns = 'id varchar(100) primary key, entry TEXT'

interface Row {
  readonly entry: string | null
}

/** A participant's ledger in a SQL database. Each branch has a row, which changes in the participant's transaction. */
export function sqlLedger<Connection>(table: SqlTable<Connection>): Ledger<Connection> {
  const select = 'select entry from TABLE where id = ?'
  const locking = table.database.dialect === 'sqlite' ? select : `${select} for update`
  const update = 'update TABLE set entry = ?, due_ms = ? where id = ?'
  const selectUndecided = `select entry from TABLE where due_ms = ? limit ${maxUndecided}`
  const lock = (id: string) => async (connection: Connection) => {
    // The row is inserted first, since a row that does not exist cannot be locked.
    if (await table.addNew(connection, { id, due_ms: neverMs })) return undefined
    return (await table.query<Row>(connection, locking, id)).rows.flatMap(entryIn)[0]
  }
  const background = table.withTimeout()
  return {
    change: ({ id, signal }, decide) =>
      table.withRow(
        lock(id),
        async (connection, known) => {
          const entry = await decide(known, connection)
          const dueMs = isDecided(entry) ? table.inMs(fenceKeptMs) : neverMs
          await table.afterWork(connection, update, exactJson(entry), dueMs, id)
        },
        { signal },
      ),
    read: async (id) => (await table.alone<Row>(select, id)).rows.flatMap(entryIn)[0],
    undecided: async () => (await background.alone<Row>(selectUndecided, neverMs)).rows.flatMap(entryIn),
  }
}

function entryIn({ entry }: Row): LedgerEntry[] {
  return entry === null ? [] : [parseExactJson(entry) as LedgerEntry]
}
