// The SQL functions for the store's upkeep: they renew and expire leases, and compact and purge the history.
//
// `tables.ts` describes the tables. `leases` and `meta` are views of `store_leases` and `store_head`. `epoch` has the
// server's start time, unless the server has restarted since the last sweep. The row `ownClient` of `sessions` has
// the WAL timeline in `sequence`, and facts about restarts in `reply` (see `timeline.ts`).

// The SQL functions for the store's upkeep: they renew and expire leases, and compact and purge the history.
import { ownClient } from './timeline.ts'

/**
 * When a restart last extended the leases, if the row tracks that. It does not count after a promotion, since later
 * renewals may be missing.
 */
const extendedAt = `case when reply#>'{extended,timeline}' = to_jsonb(sequence) then (reply#>>'{extended,at}')::timestamptz end`
const renewedAt = `expires_at - ttl_ms * interval '1 millisecond'`

export function keeping(schema: string, channel: string): string {
  return (
    keepAlive(schema) +
    refreshEpoch(schema) +
    sweepLeases(schema, channel) +
    compact(schema) +
    purgeHistory(schema) +
    markAndCompact(schema)
  )
}

/**
 * Renews the leases that have not expired by the server's clock, and returns them. `v_anew` means that the server has
 * restarted, and no sweep has extended the leases yet: then none counts as expired. A renewal rarely needs a disk
 * sync, because a crash restarts every lease. Rows are locked in the order of their ids, so calls cannot deadlock.
 */
function keepAlive(schema: string): string {
  return `
create function ${schema}.keep_alive(p_leases bigint[]) returns table (lease bigint, ttl bigint) language plpgsql volatile as $$
declare
  v_anew boolean := not exists (select 1 from ${schema}.epoch where started = pg_postmaster_start_time());
begin
  -- A lease that looks unrenewed is not extended again, so its first renewal after a restart must be durable.
  perform set_config('synchronous_commit', coalesce((
    select case when sequence > 0 and current_setting('fsync') = 'on' then 'local' else 'on' end from ${schema}.sessions
    where client = ${ownClient} and reply ? 'run'
      and (v_anew or ${extendedAt} >= (select min(${renewedAt}) from ${schema}.store_leases where id = any(p_leases)))
  ), 'off'), true);
  return query
    with held as (
      select id from ${schema}.store_leases where id = any(p_leases) order by id for update
    )
    update ${schema}.store_leases l set expires_at = clock_timestamp() + l.ttl_ms * interval '1 millisecond'
    from held where l.id = held.id and (v_anew or l.expires_at > clock_timestamp())
    returning l.id, l.ttl_ms;
end $$;
`
}

/**
 * Gives every lease its full TTL again after a server start, crash or promotion, during which its holder could not
 * renew it. The caller holds the lock of `meta`.
 */
function refreshEpoch(schema: string): string {
  return `
create function ${schema}.refresh_epoch() returns boolean language plpgsql volatile as $$
declare v_now timestamptz;
begin
  if exists (select 1 from ${schema}.epoch where started = pg_postmaster_start_time()) then return false; end if;
  perform 1 from ${schema}.leases order by id for update;
  v_now := clock_timestamp();
  update ${schema}.leases set expires_at = v_now + ttl_ms * interval '1 millisecond'
    where (${renewedAt} <= (select ${extendedAt} from ${schema}.sessions where client = ${ownClient})) is not true;
  update ${schema}.sessions set reply = reply || jsonb_build_object('extended', jsonb_build_object('at', v_now, 'timeline', sequence))
    where client = ${ownClient} and reply ? 'run';
  delete from ${schema}.epoch;
  insert into ${schema}.epoch values (pg_postmaster_start_time());
  return true;
end $$;
`
}

/**
 * Ends at most `p_max` expired leases, at one revision. Any client may call it, and only one sweeps at a time. It
 * skips a lease that is being renewed. Returns the milliseconds until the next sweep is due, or null without leases:
 * the time to the next expiry, or a short pause if another client is sweeping or more leases may be due.
 */
function sweepLeases(schema: string, channel: string): string {
  return `
create function ${schema}.sweep_due(p_max int) returns double precision language plpgsql volatile as $$
declare
  v_first timestamptz;
  v_revision bigint;
  v_next bigint;
  v_expired bigint[];
  v_is_current boolean := exists (select 1 from ${schema}.epoch where started = pg_postmaster_start_time());
begin
  select min(expires_at) into v_first from ${schema}.store_leases;
  if v_is_current and v_first is null then return null; end if;
  if v_is_current and v_first > clock_timestamp() then return extract(epoch from v_first - clock_timestamp()) * 1000; end if;
  if not pg_try_advisory_xact_lock(hashtextextended('${channel}_sweep', 0)) then return 100; end if;
  if current_setting('synchronous_commit') = 'off' then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  select revision into strict v_revision from ${schema}.meta for update;
  if ${schema}.refresh_epoch() then return 0; end if;
  select array_agg(e.id) into v_expired from (
    select id from ${schema}.store_leases where expires_at <= clock_timestamp() order by expires_at limit p_max for update skip locked
  ) e;
  if v_expired is null then return 10; end if;
  v_next := ${schema}.end_leases(v_expired, v_revision);
  if v_next > v_revision then
    update ${schema}.meta set revision = v_next;
    perform ${schema}.notify_unless_late('${channel}', v_next::text);
  end if;
  return case when cardinality(v_expired) = p_max then 20 else 0 end;
end $$;
`
}

/** Returns `{compactRevision}` or `{refused, ...}`. `purge_history` deletes the rows afterwards. */
function compact(schema: string): string {
  return `
create function ${schema}.compact(p_revision bigint) returns jsonb language plpgsql volatile as $$
declare
  v_meta ${schema}.meta%rowtype;
begin
  if current_setting('synchronous_commit') = 'off' then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  select * into strict v_meta from ${schema}.meta for update;
  if p_revision > v_meta.revision then
    return jsonb_build_object('refused', 'future-revision', 'asked', p_revision, 'newest', v_meta.revision);
  end if;
  if p_revision <= v_meta.compact_revision then return jsonb_build_object('compactRevision', v_meta.compact_revision); end if;
  update ${schema}.meta set compact_revision = p_revision;
  return jsonb_build_object('compactRevision', p_revision);
end $$;
`
}

/**
 * Deletes the rows that at most `p_revisions` compacted revisions have made obsolete. It waits `p_grace_ms` after the
 * compaction, so that watches that are up to date can still read them. One client purges at a time, and holds no lock
 * that a command needs. Returns whether there is more to purge, now or soon.
 */
function purgeHistory(schema: string): string {
  return `
create function ${schema}.purge_history(p_revisions bigint, p_grace_ms bigint) returns boolean language plpgsql volatile as $$
declare
  v_purge ${schema}.purge%rowtype;
  v_compact bigint;
  v_to bigint;
begin
  select * into v_purge from ${schema}.purge for update skip locked;
  if not found then return false; end if;
  if v_purge.revision >= v_purge.target then
    select compact_revision into v_compact from ${schema}.flushed_meta();
    if v_purge.revision >= v_compact then return false; end if;
    update ${schema}.purge set target = v_compact, target_at = clock_timestamp();
    return true;
  end if;
  if v_purge.target_at > clock_timestamp() - p_grace_ms * interval '1 millisecond' then return true; end if;
  v_to := least(v_purge.target, v_purge.revision + p_revisions);
  delete from ${schema}.history h using ${schema}.history n
    where n.revision > v_purge.revision and n.revision <= v_to and h.key = n.key and h.revision < n.revision;
  delete from ${schema}.history h where h.revision > v_purge.revision and h.revision <= v_to and h.version = 0;
  update ${schema}.purge set revision = v_to;
  return v_to < v_purge.target;
end $$;
`
}

/**
 * Records the newest revision with the time, and compacts by count and by age. A limit of 0 is off. By count, it
 * compacts down to `p_keep_revisions` once there are 1.5 times as many. It also forgets clients that were idle for a
 * day.
 */
function markAndCompact(schema: string): string {
  return `
create function ${schema}.mark_and_compact(p_keep_revisions bigint, p_keep_ms bigint) returns void language plpgsql volatile as $$
declare
  v_meta ${schema}.meta%rowtype;
  v_to bigint := 0;
  v_old bigint;
  v_below bigint;
begin
  if not pg_try_advisory_xact_lock(hashtextextended('${schema}_marks', 0)) then return; end if;
  select * into strict v_meta from ${schema}.flushed_meta();
  if p_keep_revisions > 0 and v_meta.revision - v_meta.compact_revision > p_keep_revisions * 3 / 2 then
    v_to := v_meta.revision - p_keep_revisions;
    -- Skipped revisions do not count: the count goes on below each gap that it reaches.
    while v_to > v_meta.compact_revision loop
      select coalesce(max(revision), 0) into v_below from ${schema}.history where revision <= v_to;
      exit when v_below = v_to;
      select v_below - (coalesce(min(revision) - 1, v_meta.revision) - v_to) into v_to from ${schema}.history where revision > v_to;
    end loop;
  end if;
  if p_keep_ms > 0 then
    insert into ${schema}.marks values (clock_timestamp(), v_meta.revision) on conflict do nothing;
    select max(revision) into v_old from ${schema}.marks where at < clock_timestamp() - p_keep_ms * interval '1 millisecond';
    delete from ${schema}.marks where revision < v_old;
    v_to := greatest(v_to, coalesce(v_old, 0));
  end if;
  if v_to > v_meta.compact_revision then perform ${schema}.compact(v_to); end if;
  perform ${schema}.forget_marks();
  delete from ${schema}.sessions where used_at < clock_timestamp() - interval '1 day';
end $$;
`
}
