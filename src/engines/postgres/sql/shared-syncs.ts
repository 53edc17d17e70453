import { grantLikeKeys } from './block-terms.ts'
import { hasFunction } from './catalog.ts'
import { byIndexHere, flushedTable, flushingViews, lateWrite } from './flush-marks.ts'
import { plainTxnTypes } from './plain-txn.ts'
import { hasCommonListener, notifyWatchers, spanTtlMs, watchedSpansTable } from './watched-spans.ts'

/** A SQL condition: the schema has flush marks. */
export const hasSharedSyncs = (schema: string): string => hasFunction(schema, 'begin_late_write')

/**
 * Lets processes share disk syncs. A "late" write commits without waiting for the disk, which frees the store's lock.
 * It then notifies its watchers, and waits for the disk by committing a flush mark. Readers read only up to that
 * mark. See `docs/design/postgres.md#writes-share-their-syncs`.
 */
export const sharedSyncs = (schema: string): string =>
  `${renameTables}${watchedSpansTable}${flushedTable}${flushingViews(schema)}
  ${grantLikeKeys('meta, leases, flushed, watched_spans')}`

/**
 * Under a long snapshot, a row that is updated in place is found only behind all its dead versions. So the head row's
 * key, `era`, changes every 64 revisions, which bounds that chain. A generated column would rewrite the table, and
 * hide its row from running readers.
 */
const renameTables = `
  lock table meta, leases;
  alter table leases rename to store_leases;
  alter table meta rename to store_head;
  alter table store_head drop constraint meta_pkey, drop constraint meta_id_check,
    add era bigint not null default 0 primary key, replica identity full;`

/**
 * The end of a procedure that writes late: it commits, notifies the watchers, and then waits for the disk. The
 * procedure must have set `v_from` by `begin_late_write`, and must declare `v_to` and `v_done`.
 */
export const endLateWrite = (schema: string): string => `
    v_to := ${schema}.end_late_write();
    commit;
    if ${schema}.announce(v_from, v_to) then commit; end if;
    v_done := ${schema}.mark_flushed(v_to);`

/**
 * A declaration that marks the transaction as late, and takes the write lock. That is an advisory lock, which wakes
 * its waiters one by one; those of a row lock all wake at each commit. `v_void` only discards results.
 */
const declareWriteLock = (schema: string): string =>
  `v_void text := concat(set_config(${lateWrite}, 'store', true), ${byIndexHere}, pg_advisory_xact_lock(hashtextextended('${schema}_write', 0)));`

/** Creates the functions that begin and end a late write. Both return the newest revision. */
export const lateWrites = (schema: string): string => `
  create function begin_late_write() returns bigint language plpgsql as $$
  declare ${declareWriteLock(schema)}
  begin return (select revision from ${schema}.store_head order by era desc limit 1); end $$;

  create function end_late_write() returns bigint language plpgsql as $$
  declare v_void text := set_config('synchronous_commit', 'off', true); v_revision bigint; v_era bigint;
  begin
    select revision, era into v_revision, v_era from ${schema}.store_head order by era desc limit 1;
    if v_era < v_revision / 64 then update ${schema}.store_head set era = v_revision / 64 where era = v_era; end if;
    return v_revision;
  end $$;
${lateProcedures(schema)}`

/**
 * The procedure `late_NAME` runs the function `apply_NAME` as a late write, with the same first parameters.
 * `p_retired` is a former id of the client, whose session is no longer needed. Puts and plain transactions know their
 * keys (`$3` and `$7`) and revisions, and so need fewer statements than `endLateWrite`. `$11` is the `else` branch.
 */
function lateProcedures(schema: string): string {
  const retire = `if p_retired is not null then delete from ${schema}.sessions where client = p_retired; end if;`
  const commit = `${retire}
    v_void := set_config('synchronous_commit', 'off', true);
    commit;`
  const announce = (keys: string): string => `
    v_void := concat(${byIndexHere}, set_config('enable_bitmapscan', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true));
    ${notifyWatchers(schema, `select unnest(${keys}) as key`)}
    if found then v_void := set_config('synchronous_commit', 'off', true); commit; end if;`
  return `
  create procedure late_batch(uuid, bigint, jsonb, bigint, p_retired uuid, inout reply text) language plpgsql as $$
  declare v_from bigint := ${schema}.begin_late_write(); v_to bigint; v_done boolean;
  begin
    reply := ${schema}.apply_batch($1, $2, $3, $4)::text;
    ${retire}${endLateWrite(schema)}
  end $$;

  create procedure late_puts(uuid, bigint, bytea[], bytea[], p_retired uuid, inout reply text) language plpgsql as $$
  declare ${declareWriteLock(schema)} v_done boolean;
  begin
    reply := ${schema}.apply_puts($1, $2, $3, $4)::text;
    ${commit}${announce('$3')}
    v_done := ${schema}.mark_flushed(reply::bigint + cardinality($3) - 1);
  end $$;

  create procedure late_plain_txn(uuid, bigint, ${plainTxnTypes}, p_retired uuid, inout reply text) language plpgsql as $$
  declare ${declareWriteLock(schema)} v_done boolean;
    v_reply jsonb := ${schema}.apply_plain_txn($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11);
    v_to bigint := (v_reply->0->'revision')::bigint;
  begin
    reply := v_reply::text;
    ${commit}
    if v_reply->0->'succeeded' = 'true' then ${announce('$7')}
    elsif v_to is null then v_to := ${schema}.newest_revision();
    elsif $11 is not null and ${schema}.announce(v_to - 1, v_to) then commit;
    end if;
    v_done := ${schema}.mark_flushed(v_to);
  end $$;`
}

/**
 * The sweeps of leases, which every client runs several times a second. Only an older client without flush marks
 * calls `sweep_leases`, so that function registers the common channel as a watcher of all keys. `late_sweep` also
 * sets the mark for a writer that died: one whose revision is still unflushed a sweep later. `p_seen` is the newest
 * revision at the client's previous sweep.
 */
export const lateSweeps = (schema: string, channel: string): string => `
  create function sweep_leases(p_max int) returns double precision language plpgsql as $$
  begin
    if not ${hasCommonListener(schema, channel, spanTtlMs / 2)} and pg_try_advisory_xact_lock(hashtextextended('${channel}_common', 0)) then
      declare v_level text := current_setting('synchronous_commit');
      begin perform ${schema}.watch_spans('${channel}', '{"(,)"}', null), set_config('synchronous_commit', v_level, true); end;
    end if;
    return ${schema}.sweep_due(p_max);
  end $$;

  create procedure late_sweep(p_max int, p_seen bigint, inout reply text) language plpgsql as $$
  declare
    v_void text := set_config(${lateWrite}, 'store', true);
    v_next double precision := ${schema}.sweep_due(p_max);
    v_from bigint := ${schema}.flushed_revision();
    v_to bigint := ${schema}.newest_revision();
    v_has_swept boolean := pg_current_xact_id_if_assigned() is not null;
  begin
    reply := json_build_array(v_next, v_to);
    if not v_has_swept and (least(p_seen, v_to) <= v_from or current_setting('transaction_read_only') = 'on') then return; end if;
    v_void := set_config('synchronous_commit', 'off', true);
    commit;
    if v_has_swept and ${schema}.announce(v_from, v_to) then commit; end if;
    -- While commits stall, one client waits for all.
    if pg_try_advisory_xact_lock(hashtextextended('${channel}_flush', 0)) then perform ${schema}.mark_store_flushed(); end if;
  end $$;`
