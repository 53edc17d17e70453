import { reportFailure } from '../../../core/contracts/background-failure.ts'
import type { SqlTable } from '../../workflows/sql/sql-table.ts'

const fromLaggingSequence = `from (select pg_get_serial_sequence('TABLE', 'seq') as name, max(seq) as highest from TABLE) s
where highest > coalesce(pg_sequence_last_value(name::regclass), 0)`

/**
 * Moves an outbox table's sequence past its highest row. Logical replication copies rows but not sequences, so new
 * messages would otherwise overtake the waiting ones. Never rejects.
 */
export async function catchUpSequence<Connection>(table: SqlTable<Connection>): Promise<void> {
  if (table.database.dialect !== 'postgres') return
  try {
    await table.alone(`select setval(name::regclass, highest)::text as value ${fromLaggingSequence}`)
  } catch (error) {
    const message =
      "could not check an outbox's sequence; after logical replication, move it past the table's rows with setval"
    reportFailure(table.world, message, error, { table: table.name })
  }
}
