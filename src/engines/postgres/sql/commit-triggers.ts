// Our deferred triggers run in a user's commit, under the role and replication mode that the transaction has by then.
import type { Migration } from '../migration-sql.ts'
import { hasFunction } from './catalog.ts'

interface CommitTrigger {
  readonly table: string
  readonly event: 'insert' | 'update'
  readonly runs: string
  readonly when?: string
}

/** The first statement of a trigger function that runs as its owner. */
export const ownTablesOnly =
  'if tg_table_schema <> current_schema() then raise insufficient_privilege; end if;'

/**
 * Adds a second trigger that fires under `session_replication_role = replica`, which imports use. It ignores
 * replicated rows, since only our functions write with this search path.
 */
export function commitTriggers(
  schema: string,
  ...triggers: readonly [CommitTrigger, ...CommitTrigger[]]
): Migration {
  const mark = `guards_${triggers[0].table}`
  const isOurWrite = `replace(current_setting('search_path'), '"', '') = '${schema.slice(1, -1)}, pg_temp'`
  const steps = triggers.map(
    ({ table, event, runs, when = 'true' }) => `
  create constraint trigger also_in_imports after ${event} on ${table} initially deferred
    for each row when (${when} and ${isOurWrite}) execute function ${runs}();
  alter table ${table} enable replica trigger also_in_imports;`,
  )
  const sql = `${steps.join('')} create function ${mark}() returns boolean language sql as 'select true';`
  return { name: 'triggers for imports', isApplied: hasFunction(schema, mark), sql }
}
