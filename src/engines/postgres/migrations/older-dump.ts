// Repairs a schema after `pg_restore --clean` of a dump from release 0.3 or older. That restore cannot drop the
// tables that newer functions depend on, so it adds the dump's rows to theirs.
import type { Migration } from '../migration-sql.ts'
import { hasFunction, hasRelation } from '../sql/catalog.ts'

export const isMixed = (schema: string): string =>
  `(${hasFunction(schema, 'keep_alive', `prosrc !~ 'store_leases'`)} and ${hasRelation(schema, 'store_leases')})`

/** Such a dump copies its leases into what is now a view. */
export const restorableLeases = (schema: string): Migration => ({
  name: 'leases of older dumps',
  isApplied: `exists (select from pg_trigger where tgrelid = to_regclass('${schema}.leases') and tgname = 'restored')`,
  sql: 'create trigger restored instead of insert on leases for each row execute function mark_at_commit();',
})

/** A SQL condition: the row was written after the restore had created the table `history`. */
const isRestored = `age(xmin) between 0 and (select age(xmin) from pg_attribute where attrelid = 'history'::regclass and attnum = 1)`
const isInDump = (table: string): string =>
  `exists (select from pg_attribute where attrelid = to_regclass('${table}') and ${isRestored})`

const keepRestored = (table: string, key: string, constraint = `${table}_pkey`): string => `
    delete from ${table} where not ${isRestored};
    if (select count(distinct xmin::text) > 1 from ${table}) then raise 'a client has written since the restore'; end if;
    alter table ${table} drop constraint if exists ${constraint} cascade, add constraint ${constraint} primary key (${key});`

/** Keeps only the dump's rows. The tables of queues and topics get their older form, so their migrations rerun. */
export const finishRestore = (schema: string): Migration => ({
  name: 'the rest of a restore of an older dump',
  isApplied: `not ${isMixed(schema)}`,
  commitsWithNext: true,
  sql: `perform 'sessions_pkey'::regclass, 'keys_by_lease'::regclass; -- They come after the rows.
  lock table store_head;
  if exists (select from store_head where ${isRestored}) then raise 'a client has written since the restore'; end if;
  ${keepRestored('keys', 'key')}${keepRestored('store_leases', 'id', 'leases_pkey')}
  if exists (select from keys where lease <> 0 and lease not in (select id from store_leases)) then raise 'the restore has lost leases'; end if;
  create index if not exists leases_by_expiry on store_leases (expires_at);
  if ${hasFunction(schema, 'apply_call')} then comment on function apply_call is null; end if;
  if ${hasFunction(schema, 'queue_row')} and ${isInDump('job_migrations')} then
    drop function if exists queue_row, session_row, has_staged, announce_staged, catch_up_job_staged, guards_job_staged;
    ${keepRestored('job_queues', 'name')}${keepRestored('job_sessions', 'client')}
    alter table job_queues drop writes, drop era, drop staged_from, drop idle;
    alter table job_sessions drop era;
  end if;
  if ${hasFunction(schema, 'log_mark_change')} and ${isInDump('log_migrations')} then
    drop routine if exists log_mark_change, log_late_append, catch_up_log_staged, guards_log_staged_events cascade;
    drop trigger if exists also_in_imports on store_head;
    drop index log_partitions_by_topic;${keepRestored('log_partitions', 'id')}
  end if;
  delete from key_counts;
  update store_head h set revision = greatest(h.revision, p.target, (select max(revision) from history)), compact_revision = p.target,
    next_lease = greatest(next_lease, (select max(id) + 1 from store_leases)) from purge p;`,
})
