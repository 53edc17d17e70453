// The SQL for flush marks. A "late" write commits without waiting for the disk, so that several writes can share one
// sync. A flush mark records up to which revision writes are durable, and readers read only up to that mark.
import { commitDurably, entrySettings, oftenVacuumed } from './block-terms.ts'
import { ownTablesOnly } from './commit-triggers.ts'

/** The name of a transaction's setting. It is `store` or `log` in a late write, and empty in any other. */
export const lateWrite = `'althing.late_write'`
export const isLate = `coalesce(current_setting(${lateWrite}, true), '') <> ''`

/**
 * Settings that force index scans. A new index may be unusable until older transactions end. The scan that replaces
 * it then looks so costly that PostgreSQL would JIT-compile the query in every call.
 */
export const byIndex = 'set enable_seqscan = off set jit = off'
/** The same settings for the rest of a transaction, as a list of expressions. */
export const byIndexHere = `set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`
export const cachedPlans = `${byIndex} set enable_bitmapscan = off set plan_cache_mode = force_generic_plan`
/**
 * SQL that reserves `count` revisions in `store_head`, the table behind the view `meta`. That is cheaper than going
 * through the view. The row's key, `era`, changes every 64 revisions: see `shared-syncs.ts`.
 */
export const takeRevisions = (schema: string, count: string): string =>
  `update ${schema}.store_head set revision = revision + ${count}, era = greatest(era, revision / 64)
    where era >= (select era from ${schema}.store_head order by era desc limit 1)`
export const asOwner = 'security definer set search_path from current'

/**
 * The table of marks. A mark is inserted by a transaction that commits synchronously, so PostgreSQL shows it only
 * once everything before it is durable. Marks are appended and read from the top, so dead rows cost nothing.
 *
 * Scope 0 is the store, whose positions are revisions. Other scopes are partitions of topics, whose positions are
 * offsets. A mark with `needs` counts from that revision of the store on.
 */
export const flushedTable = `
  create table flushed (
    scope bigint not null default 0, position bigint not null, needs bigint not null default 0,
    writer bigint not null default txid_current(), primary key (scope, position, writer)
  ) with (${oftenVacuumed});
  insert into flushed (position) select revision from store_head;`

/** The end of a function that has inserted a mark. */
const awaitFlush = `
    ${commitDurably}
    -- A cancelled wait for the standby is reported only as a warning.
    return set_config('client_min_messages', 'warning', true) is not null;`

/** Creates the functions that read marks, set them, and delete those that a newer mark has superseded. */
export const flushMarks = (schema: string): string => `
  -- A snapshot from before the table sees no marks, and needs none.
  create function flushed_revision() returns bigint language plpgsql stable ${byIndex} as $$
  begin return coalesce((select position from ${schema}.flushed where scope = 0 order by position desc limit 1), ${schema}.newest_revision()); end $$;

  create function flushed_position(p_scope bigint) returns bigint language plpgsql stable ${entrySettings} as $$
  begin
    return (
      select position from flushed where scope = p_scope and (needs = 0 or needs <= (select flushed_revision())) order by position desc limit 1
    );
  end $$;

  -- Call it in the last transaction of a statement: inside a procedure, statement_timeout can end a commit's wait for the standby.
  create function mark_flushed(p_position bigint, p_scope bigint default 0) returns boolean language plpgsql as $$
  begin
    insert into ${schema}.flushed (scope, position) values (p_scope, p_position) on conflict do nothing;${awaitFlush}
  end $$;

  -- It calls none of the functions above. Their other callers have another search path, and each change of it discards their plans.
  create function mark_store_flushed() returns boolean language plpgsql set search_path from current ${byIndex} as $$
  declare v_newest bigint;
  begin
    select revision into v_newest from (select revision from store_head order by era desc limit 1) head
    where revision > (select position from flushed where scope = 0 order by position desc limit 1);
    if not found then return false; end if;
    insert into flushed (position) values (v_newest);${awaitFlush}
  end $$;

  create function forget_marks() returns void language plpgsql set search_path from current as $$
  begin
    delete from flushed f using (select scope, flushed_position(scope) as top from flushed group by scope offset 0) s
    where f.scope = s.scope and f.position <= s.top and f.ctid <> (
      select ctid from flushed where scope = s.scope and position = s.top order by needs limit 1);
    delete from watched_spans where ctid = any(array(select ctid from watched_spans where until < now() for update skip locked));
  end $$;
${viewFunctions(schema)}`

/**
 * Keeps older SQL correct, which knows nothing of marks. All such SQL uses `meta` or `leases`, which become views. A
 * transaction that sees unflushed changes there, or makes changes, sets a mark with its own commit.
 */
export const flushingViews = (schema: string): string => `
${viewFunctions(schema)}
  create constraint trigger read_is_flushed after insert on flushed initially deferred
    for each row when (new.position = 0 and new.scope = 0) execute function mark_at_commit();
  create constraint trigger write_is_flushed after update on store_head initially deferred
    for each row when (not ${isLate}) execute function mark_at_commit();

  create view meta as select id, revision, compact_revision, next_lease from store_head
    where era >= (select era from store_head order by era desc limit 1) and (${isLate} or flush_seen(revision));
  create view leases as select * from store_leases where (select ${isLate} or flush_seen(newest_revision()));`

/**
 * The functions behind those views. `flush_seen` handles a reader that has seen an unflushed revision: it inserts a
 * placeholder mark at position 0, whose trigger `mark_at_commit` sets the real one. A read-only reader waits.
 */
export const viewFunctions = (schema: string): string => `
  create or replace function newest_revision() returns bigint language plpgsql stable ${byIndex} as $$
  begin return (select revision from ${schema}.store_head order by era desc limit 1); end $$;

  create or replace function flush_seen(p_revision bigint) returns boolean language plpgsql ${asOwner} as $$
  begin
    while p_revision > flushed_revision() loop
      if current_setting('transaction_read_only') = 'off' then
        ${commitDurably}
        perform set_config('althing.commit_level', current_setting('synchronous_commit'), true);
        insert into flushed (position) values (0) on conflict do nothing;
        exit;
      end if;
      -- Only a fresh snapshot on the primary is sure to see the writer's mark.
      exit when current_setting('transaction_isolation') <> 'read committed' or pg_is_in_recovery();
      perform pg_sleep(0.002);
    end loop;
    return true;
  end $$;

  -- Functions reserve revisions and give them back, so the position is known only at the commit.
  create or replace function mark_at_commit() returns trigger language plpgsql ${asOwner} as $$
  begin
    ${ownTablesOnly}
    -- See older-dump.ts. A function of its own would keep the restore of such a dump from dropping the schema.
    if tg_when = 'INSTEAD OF' then
      perform from unnest('{insert,update}'::text[]) privilege
      where not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'store_leases', privilege);
      if found then raise insufficient_privilege; end if;
      insert into store_leases select new.* on conflict (id) do update set ttl_ms = new.ttl_ms, expires_at = new.expires_at;
      return new;
    end if;
    -- A reader that has since turned off its wait for the flush proves nothing.
    if tg_op = 'UPDATE' or current_setting('synchronous_commit') = current_setting('althing.commit_level', true) then
      perform mark_store_flushed();
    end if;
    return null;
  end $$;`
