// The SQL that detects a failover, restart or restore of PostgreSQL, each of which may lose writes. Revisions and
// lease ids then skip ahead, so that no fencing token repeats. See
// `docs/design/restores.md#postgresql-checks-its-timeline`.
//
// The state is one row of `sessions`, because a new table would lock out roles that cannot create one. It is read as
// `v_known`. Its `sequence` is the WAL timeline, and its `reply` has:
// - `origin`, `since`: the ids of the table, database and cluster, and when the row's main facts last changed.
// - `run`: the server's start time, and a revision with the time at which it was the newest.
// - `isSynchronous`: whether a standby had each commit before it was acknowledged.
// - `skipped`, `lost`, `lostBefore`: the revisions that the last jump left out, without and with a loss.
// - `copy`: a random id that each restore of a dump gets.

/** The id of a special row of `sessions`, which holds the state above. That table needs no migration or privilege. */
export const ownClient = `'00000000-0000-0000-0000-000000000000'`

/** The revisions to skip: more than a failover is expected to lose, as with etcd's `--bump-revision`. */
const bump = 1_000_000_000

/** More revisions than a store can use in a second. */
const maxRate = 50_000

/**
 * The step for restored tables. A dump may predate some failovers, and be restored twice. So this step is larger, and
 * grows with the dump's age.
 */
const bumpOfCopy = (schema: string): string =>
  `${20 * bump} + ${maxRate} * greatest(0, date_part('epoch', now() - greatest((select max(at) from ${schema}.marks), (v_known.reply->>'since')::timestamptz)))::bigint`

/** Dumps and logical replication give a table a new OID. Standbys, `vacuum full` and `pg_upgrade` keep it. */
export const tableOid = (schema: string): string => `'${schema}.sessions'::regclass::oid`

/**
 * Sets `v_origin`, the ids of the table, database and cluster. `v_is_moved` says that one differs from the record.
 * `v_is_copy` says that the tables were restored, and not only taken through `pg_upgrade`.
 */
const compareOrigin = (schema: string): string => `
    v_origin := jsonb_strip_nulls(jsonb_build_object(
      'table', ${tableOid(schema)}, 'database', v_database,
      'system', v_system, 'major', current_setting('server_version_num')::int / 10000));
    v_is_moved := (((v_known.reply->'origin') || v_origin) @> (v_known.reply->'origin')) is false;
    v_is_copy := v_is_moved and (v_origin->'table' <> v_known.reply#>'{origin,table}' or v_origin->'major' = v_known.reply#>'{origin,major}');
    -- Without a recorded origin, the order tells: a store creates its table of migrations first, but a dump creates tables by name.
    if v_known.reply->'origin' is null then v_is_copy := '${schema}.keys'::regclass::oid < '${schema}.migrations'::regclass::oid; end if;
    -- A role that cannot see some of the ids keeps them.
    if not v_is_moved then v_origin := coalesce(v_known.reply->'origin', '{}') || v_origin; end if;`

/** Reads which copy of the data this is, and whether it may have lost writes. */
export const incarnationQuery = (schema: string): string =>
  `select reply->>'copy' as copy, reply->>'lostBefore' as "lostBefore", reply ?| '{copy,lostBefore}' as "mayHaveLostWrites" from ${schema}.sessions where client = ${ownClient}`

/** Ignores the many ways in which hosts refuse a query. Tokens still rise, as they skip ahead at each restart. */
const unlessHidden = `exception when insufficient_privilege or feature_not_supported or undefined_function or object_not_in_prerequisite_state or internal_error then null;`

export const currentTimeline = 'left(pg_walfile_name(pg_current_wal_lsn()), 8)'

/** Whether a standby has each commit before it is acknowledged. Commands override `synchronous_commit = off`. */
const isSynchronous = `(current_setting('synchronous_standby_names') <> '' and current_setting('synchronous_commit') <> 'local')`

/**
 * The store takes each restart for a possible restore. See
 * `docs/design/restores.md#a-restart-of-postgresql-may-be-a-restore`.
 */
const serverStart = `to_jsonb((date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint)`

/** Watches that are not past this revision may have seen lost writes. */
export const lostBefore = (schema: string): string =>
  `(select (reply->>'lostBefore')::bigint from ${schema}.sessions where client = ${ownClient})`

/** A query that returns a row if the latest failover lost the revision `$1`. */
export const lossQuery = (schema: string): string =>
  `select from ${schema}.sessions where client = ${ownClient} and $1::bigint <@ (reply->>'lost')::int8range`

/**
 * Moves the store to the server's timeline, or into a copy of its tables, once for all clients. It detects a failover
 * (`v_is_new`), a restore (`v_is_copy`) and a restart, and then skips the counters ahead. Writes count as lost
 * (`v_is_lost`) after a failover without synchronous replication, and if the server lacks the revision that this
 * client has `seen`. Sets `althing.timeline` for the transaction, if the server reveals it.
 */
export const adoptTimeline = (schema: string, seen: number): string => `do $$
declare
  v_timeline bigint := 0;
  v_known ${schema}.sessions;
  v_meta ${schema}.meta;
  v_is_new boolean;
  v_is_lost boolean;
  v_is_moved boolean;
  v_is_copy boolean;
  v_system text;
  v_database oid;
  v_origin jsonb;
  v_is_restarted boolean;
  v_ceiling bigint;
  v_step bigint := 0;
  v_shift bigint;
begin
  if pg_is_in_recovery() then raise read_only_sql_transaction using message = 'this server is a standby: connect to the primary'; end if;
  begin
    v_timeline := ('x' || set_config('althing.timeline', ${currentTimeline}, true))::bit(32)::bigint;
  ${unlessHidden}
  end;
  begin v_database := (select oid from pg_database where datname = current_database()); ${unlessHidden} end;
  begin v_system := (pg_control_system()).system_identifier; ${unlessHidden} end;
  if current_setting('transaction_read_only') = 'on' or not has_table_privilege('${schema}.meta', 'update') then return; end if;
  -- This fails until a restore has built the primary key, which comes after all rows.
  insert into ${schema}.sessions values (${ownClient}, v_timeline, '{"isSynchronous": false}', 'infinity') on conflict (client) do nothing;
  -- The usual case takes no lock.
  for v_pass in 1 .. 2 loop
    if v_pass = 2 then perform from ${schema}.meta for update; end if;
    select * into v_meta from ${schema}.meta;
    select * into v_known from ${schema}.sessions where client = ${ownClient};${compareOrigin(schema)}
    v_is_new := v_timeline <> v_known.sequence and least(v_timeline, v_known.sequence) > 0;
    v_is_lost := (v_is_new and v_known.reply->'isSynchronous' = 'false' or ${seen} > v_meta.revision
      or ${seen}::bigint <@ (v_known.reply->>'skipped')::int8range) is true;
    v_is_restarted := (v_known.reply#>'{run,start}' <> ${serverStart}) is true;
    exit when not (v_is_new or v_is_lost or v_is_copy or v_is_restarted);
  end loop;
  -- No server that went on from this data can have passed this revision by now.
  v_ceiling := (v_known.reply#>'{run,revision}')::bigint + (${maxRate} * date_part('epoch', clock_timestamp() - (v_known.reply#>>'{run,at}')::timestamptz))::bigint;
  ${skipAhead(schema, seen)}
  if v_is_lost then ${disownLeases(schema)} end if;
  if coalesce(v_meta.revision + v_step >= v_ceiling, true) then
    update ${schema}.sessions set reply = reply || jsonb_build_object('run',
      jsonb_build_object('start', ${serverStart}, 'revision', v_meta.revision + v_step, 'at', clock_timestamp())) where client = ${ownClient};
  end if;
  v_timeline := coalesce(nullif(v_timeline, 0), v_known.sequence);
  update ${schema}.sessions set sequence = v_timeline, reply = reply || jsonb_build_object('isSynchronous', ${isSynchronous}, 'origin', v_origin, 'since', now())
    where client = ${ownClient} and (sequence <> v_timeline or reply->'isSynchronous' <> to_jsonb(${isSynchronous}) or reply->'origin' is distinct from v_origin);
  -- A missing standby must not block readers. The next write waits for this one too.
  perform set_config('synchronous_commit', 'local', true);
end $$`

/** Skips the counters ahead by `v_step`, which stays 0 if nothing has happened. */
const skipAhead = (schema: string, seen: number): string => `
  if v_is_new or v_is_lost or v_is_copy then
    -- The bumps of the timelines in between may be lost too.
    v_step := ${bump} * greatest(1, case when v_is_new then v_timeline - v_known.sequence end) + greatest(0, ${seen} - v_meta.revision);
    if v_is_copy then
      v_step := v_step + ${bumpOfCopy(schema)};
      update ${schema}.sessions set reply = reply || jsonb_build_object('copy', gen_random_uuid()) where client = ${ownClient};
    end if;
    ${bumpQueues(schema)}
  end if;
  if v_step > 0 or v_is_restarted then
    v_step := greatest(1, v_step + greatest(0, v_ceiling - v_meta.revision));
    update ${schema}.meta set revision = revision + v_step, next_lease = next_lease + v_step;
    update ${schema}.sessions set reply = reply || case when v_is_lost
      then jsonb_build_object('skipped', null, 'lost', int8range(v_meta.revision + 1, v_meta.revision + v_step), 'lostBefore', v_meta.revision + v_step)
      else jsonb_build_object('skipped', int8range(v_meta.revision + 1, v_meta.revision + v_step)) end where client = ${ownClient};
  end if;`

/**
 * Gives the leases new ids, so that their holders cannot renew them. Their keys stay for the TTL. So a holder stops
 * before the next one starts, and sessions survive.
 */
const disownLeases = (schema: string): string => `
    v_shift := coalesce(v_meta.next_lease + v_step - (select min(id) from (select id from ${schema}.leases order by id for update) held), v_step);
    update ${schema}.leases set id = id + v_shift;
    with moved as (update ${schema}.keys set lease = lease + v_shift where lease <> 0 returning key, mod_revision, lease)
    update ${schema}.history h set lease = m.lease from moved m where h.revision = m.mod_revision and h.key = m.key;
    update ${schema}.meta set next_lease = v_meta.next_lease + v_shift, compact_revision = revision;`

/**
 * Skips the queues' counters ahead too, even if this client uses no queue. On a new timeline it needs no locks, since
 * all other clients wait for it. Event positions count bytes.
 */
const bumpQueues = (schema: string): string => `
    if has_table_privilege(to_regclass('${schema}.job_queues'), 'update') then
      perform set_config('search_path', '${schema}, pg_temp', true);
      perform pg_advisory_xact_lock(queue_lock(name)) from job_queues where not (v_is_new or v_is_copy and v_is_moved) order by name;
      update job_store set tick = tick + v_step, token = token + v_step;
      update job_queues set tick = tick + v_step, token = token + v_step;
      -- A copy without a recorded origin may have been restored long ago, and used since.
      if v_is_lost or v_is_copy and v_is_moved then update job_queues set last_number = last_number + v_step; end if;
      if v_is_lost then
        update job_queues set events_from = events_end + 100 * v_step, events_end = events_end + 100 * v_step;
        delete from job_events;
      end if;
    end if;`
