// Turns migrations into SQL. See `docs/design/postgres.md#schema-migrations`.
import type { Place } from './place.ts'
import { hasFunction } from './sql/catalog.ts'

/**
 * Raise this in each release that changes a function, or give a block's functions a higher version of their own.
 * Upgraded stores must keep the checks of `older-reads.ts`.
 */
const functionsVersion = 1

/** A format level is recorded as this base plus the level. Releases that lack the level then refuse the store. */
export const levelVersionBase = 1_000

/** One step of a schema. Its number is its position in the series. Its table changes never change once released. */
export interface Migration {
  readonly name: string
  readonly sql: string
  /** A SQL condition that detects the migration. It is then not recorded, since clients refuse unknown versions. */
  readonly isApplied?: string
  /** Set if running clients must not see this migration without the next one. */
  readonly commitsWithNext?: true
  readonly installsFunctions?: true
  /** Set if every role may call its functions, because running clients begin to call them without a deployment. */
  readonly isPublic?: true
}

export interface MigrationSeries {
  /** The table that records the applied migrations. */
  readonly table: string
  readonly migrations: (place: Place) => readonly Migration[]
  /** The oldest recorded version that a client can use without migrating. Default: the newest. */
  readonly oldestUsable?: number | undefined
  /** Replaces `migrations` while the store has no flush marks. */
  readonly withoutMarks?: MigrationSeries['migrations']
}

export const hasCurrentFunctions = (schema: string, bearer: string, version = functionsVersion): string =>
  hasFunction(
    schema,
    bearer,
    `substring(obj_description(oid, 'pg_proc') from '^Version ([0-9]+)')::int >= ${version}`,
  )

/** Installs functions. A comment on the function `bearer` holds their version, so that a dump includes it. */
export const functions = (
  schema: string,
  bearer: string,
  parts: readonly string[],
  version = functionsVersion,
): Migration => ({
  name: 'functions',
  installsFunctions: true,
  isApplied: hasCurrentFunctions(schema, bearer, version),
  sql: `${parts.join('\n')}\ncomment on function ${bearer} is 'Version ${version} of Althing''s functions';`,
})

/** Even with `if not exists`, `create schema` needs a privilege that the schema's owner may lack. */
export const beginCreation = ({ schema, channel }: Place, table: string): string => `
set local statement_timeout = 0; set local check_function_bodies = off;
do $$ begin
  perform pg_advisory_xact_lock(hashtextextended('${channel}_migrate', 0));
  perform pg_advisory_xact_lock(hashtextextended('${schema}_patch', 0));
  if to_regnamespace('${schema}') is null then create schema if not exists ${schema}; end if;
end $$;
set local search_path = ${schema}, pg_temp;
create table if not exists ${schema}.${table} (
  version int primary key, name text not null, applied_at timestamptz not null default clock_timestamp()
);`

/** The SQL of the due migrations, one text for each transaction. New tables commit together with their functions. */
export function transactionsOf(
  { schema }: Place,
  table: string,
  migrations: readonly Migration[],
  isDue: readonly boolean[],
): string[] {
  const transactions: string[] = []
  const isNew = isDue[0] === true
  let text = ''
  // True while `text` changes tables, and must wait for the migration that installs their functions.
  let lacksFunctions = false
  for (const [i, migration] of migrations.entries()) {
    const { name, sql, isApplied, installsFunctions, commitsWithNext } = migration
    if (isDue[i] === true) {
      text += `\n\n-- ${table} ${i + 1}: ${name}\n`
      if (isApplied === undefined)
        text += `${sql}\ninsert into ${table} (version, name) values (${i + 1}, '${name}');`
      else text += once(schema, table, isNew ? migration : { ...migration, sql: replacing(sql) })
      lacksFunctions ||= isApplied === undefined
    }
    if (installsFunctions) lacksFunctions = false
    if (text === '' || lacksFunctions || commitsWithNext) continue
    transactions.push(text)
    text = ''
  }
  return transactions
}

/** Used for updates only. In a first installation, a function of the same name would be the application's. */
const replacing = (sql: string): string =>
  sql.replaceAll(/\bcreate (?=function|procedure)/g, 'create or replace ')

/**
 * Patterns for the functions that an update adds. Running clients reach them through existing ones, so every role may
 * call them. Other functions follow the database's default privileges.
 */
const publicFunctions =
  `%flush% %late% announce% apply_txn refusal_of_branch watch_spans forget_marks changed_keys sweep_due
keep_count read_page page_reply queue_row session_row has_staged notify_queue offer_work set_idle idle_place read_end
mark_synced add_job mark_at_commit log_mark_change catch_up% guards% grant_views key_span% newest_revision`.replaceAll(
    /\s/g,
    '|',
  )

/** Wraps a migration so that it runs only once. New objects belong to the owner of `table`. */
const once = (
  schema: string,
  table: string,
  { sql, isApplied, installsFunctions, isPublic }: Migration,
): string => `do $once$
declare
  v_owner name := (select pg_get_userbyid(relowner) from pg_class where oid = '${schema}.${table}'::regclass);
  v_role text := current_setting('role');
  v_before oid[];
  v_added record;
begin
  perform pg_advisory_xact_lock(hashtextextended('${schema}_patch', 0));
  if ${isApplied} then return; end if;
  -- Other clients queue behind a request for a table lock, so it must not wait for a dump or a long transaction.
  set local lock_timeout = 900; set local check_function_bodies = off; set local search_path = ${schema}, pg_temp;
  ${installsFunctions ? '' : `if v_owner <> current_user then perform set_config('role', v_owner, true); end if;`}
  v_before := array(select oid from pg_proc where pronamespace = '${schema}'::regnamespace);
  ${sql}
  -- Calls that wait for these locks have plans with old row types. A change of operators resets all cached plans.
  create operator === (function = int4eq, leftarg = int, rightarg = int);
  drop operator === (int, int);
  for v_added in select oid::regprocedure as id, proname from pg_proc where pronamespace = '${schema}'::regnamespace and oid <> all(v_before)
    and pg_get_userbyid(proowner) = current_user loop
    execute format('alter routine %s owner to %I', v_added.id, v_owner);
    continue when v_added.proname not similar to '${isPublic ? '%' : publicFunctions}';
    execute format('grant execute on routine %s to public', v_added.id);
  end loop;
  perform set_config('role', v_role, true);
end $once$;`
