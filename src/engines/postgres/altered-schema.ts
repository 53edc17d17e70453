import { refusal } from '../../core/contracts/errors.ts'
import { type PostgresClient, types } from './library.ts'
import type { Place } from './place.ts'
import { isServerError } from './postgres-errors.ts'

/**
 * The `from` and `where` of a query for "orphans": our views and `security definer` functions whose owner may not use
 * the tables. Each row has `object`, `owner`, `id` and `acl`, and `k` is the table `keys`. The query includes
 * `raise_format_level`, and the functions which that one replaces.
 */
const orphans = ({ name, schema }: Place): string => `
  from pg_class k, lateral (
    select 'view ${schema}.' || relname, relowner, oid, relacl from pg_class
    where relnamespace = k.relnamespace and relname in ('meta', 'leases', 'workflow_runs', 'workflow_steps') and relkind = 'v'
    union all select 'function ' || oid::regprocedure, proowner, oid, proacl from pg_proc
    where pronamespace = k.relnamespace and prosecdef and replace(proconfig[1], '"', '') = 'search_path=${name}, pg_temp'
      and proname ~ '^(flush_seen|grant_views|mark_at_commit|watch_spans|log_mark_change|log_commit_events|check_staged_end|raise_format_level|catch_up_(job|log)_.*)$'
    union all select 'function ' || p.oid::regprocedure, p.proowner, p.oid, p.proacl from pg_proc p join pg_proc r using (pronamespace, proowner)
    where pronamespace = k.relnamespace and p.proname in ('flushed_gets', 'read_page') and r.proname = 'raise_format_level'
  ) ours(object, owner, id, acl)
  where k.relnamespace = to_regnamespace('${schema}') and k.relname = 'keys' and not has_table_privilege(owner, k.oid, 'select')`

const handOver = `format('alter %s owner to %s', object, k.relowner::regrole)`

/**
 * Recreates the orphans with their grants and triggers, since the schema's owner may drop another role's objects but
 * not alter them. The numbers order the statements: drop triggers (0), views (1) and functions (2); create functions
 * (3) and views (4); change the owner (5); restore grants (6) and triggers (7, 8).
 */
const recreation = (place: Place): string => `do $do$ begin
  perform pg_advisory_xact_lock(hashtextextended('${place.schema}_patch', 0)), set_config('lock_timeout', '2s', true),
    set_config('check_function_bodies', 'off', true);
  execute array_to_string(array(
    with lost as (select ours.*, object ~ '^view' as is_view, ${handOver} as hand_over ${orphans(place)})
    select sql from lost, lateral (
      values (2 - is_view::int, 'drop ' || object), (5, hand_over), (3 + is_view::int,
        case when is_view then format('create %s %s as %s', object,
          (select 'with (' || array_to_string(reloptions, ',') || ')' from pg_class where oid = id), pg_get_viewdef(id)) else pg_get_functiondef(id) end)
      union all select 6, format('grant %s on %s to %s', privilege_type, regexp_replace(object, '^view', 'table'),
        case grantee when 0 then 'public' else grantee::regrole::text end) from aclexplode(acl) where grantee <> owner
      union all select step.* from pg_trigger t, lateral (values
        (0, case when tgrelid not in (select id from lost) then format('drop trigger %I on %s', tgname, tgrelid::regclass) end), (7, pg_get_triggerdef(t.oid)),
        (8, case tgenabled when 'R' then format('alter table %s enable replica trigger %I', tgrelid::regclass, tgname) end)
      ) step where not is_view and tgfoid = id
    ) steps(place, sql) order by place), '; ');
end $do$`

/** Returns `firstName`, the schema that our functions name, and `repair`, the SQL that hands the orphans over. */
export function alterationsQuery(place: Place): string {
  const { schema } = place
  return `select substring(prosrc from '"([a-z0-9_]+)"[.]epoch') as "firstName", array_to_string(array(select ${handOver} ${orphans(place)}), '; ') as repair
from pg_proc where proname = 'keep_alive' and pronamespace = to_regnamespace('${schema}')`
}

/**
 * Detects an administrator's changes that PostgreSQL applies only in part. After a schema is renamed, its functions
 * still name the old schema, which may now be another store. After the tables change owner, views and functions keep
 * the old owner.
 */
export async function checkAlteredSchema(
  client: PostgresClient,
  place: Place,
  mayMigrate: boolean,
): Promise<void> {
  const { name } = place
  const text = alterationsQuery(place)
  const { firstName, repair } = (await client.query({ text, types })).rows[0] ?? {}
  if (typeof firstName === 'string' && firstName !== name)
    throw refusal(
      'conflict',
      `the schema ${name} was created as ${firstName}, and its functions still use that name. Rename it back; \`althing migrate\` copies a store to another schema`,
      { field: 'schema', schema: name },
    )
  if (typeof repair !== 'string' || repair === '') return
  const denied = refusal(
    'permission-denied',
    `the tables of the schema ${name} have a new owner, but its views and functions do not. As an administrator, run \`migratePostgres\`, or: ${repair}`,
  )
  for (const sql of mayMigrate ? [repair, recreation(place)] : []) {
    try {
      return void (await client.query({ text: sql, types }))
    } catch (error) {
      // The role lacks a privilege, or the application's objects depend on ours. Only an administrator can help.
      if (!isServerError(error) || !['42501', '2BP01'].includes(error.code)) throw error
    }
  }
  throw denied
}
