// Our deferred triggers run in a user's commit, under whatever role and replication mode the transaction has by then.
import { editFunction, patchOnce } from './edit-function.ts'

interface CommitTrigger {
  readonly table: string
  readonly event: 'insert' | 'update'
  readonly runs: string
  readonly when?: string
}

/**
 * Makes each function run as its owner, for tables of this schema only. A second trigger fires under `session_replication_role = replica`,
 * which imports use. It leaves replicated rows alone: only our functions write with this search path.
 */
export function commitTriggers(
  schema: string,
  needs: string,
  ...triggers: readonly [CommitTrigger, ...CommitTrigger[]]
): string {
  const mark = `guards_${triggers[0].table}`
  const isOurWrite = `replace(current_setting('search_path'), '"', '') = '${schema.slice(1, -1)}, pg_temp'`
  const steps = triggers.map(
    ({ table, event, runs, when = 'true' }) => `
  create constraint trigger also_in_imports after ${event} on ${table} initially deferred
    for each row when (${when} and ${isOurWrite}) execute function ${runs}();
  alter table ${table} enable replica trigger also_in_imports;
  ${editFunction(runs, ['begin\n', 'begin\n  if tg_table_schema <> current_schema() then raise insufficient_privilege; end if;\n'])}
  alter function ${runs} security definer;`,
  )
  const sql = `${steps.join('')} create function ${mark}() returns boolean language sql as 'select true';`
  return `begin; commit;${patchOnce(schema, triggers[0].table, mark, sql, needs)}`
}
