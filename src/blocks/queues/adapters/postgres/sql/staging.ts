// The SQL for jobs that a user's transaction adds or completes. That transaction only inserts into `job_staged`, so
// it locks nothing while it is open. Every call and read of a queue first applies the committed rows (`take_staged`).
// So to all observers, they took effect at the commit.
// A row's `path` is `QUEUE/ID`. Its `delivery` is set for a completion, and its `writer` is the transaction's id.
import { entries, isInTheWay } from './changing.ts'
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { markOf, stagedIn } from './hot-rows.ts'
import { common } from './offers.ts'

/** One statement takes in at most this many rows and bytes. */
const maxTaken = 2_000
const maxTakenBytes = 8_000_000

/** The SQLSTATEs of a delivery that has ended, and of a transaction in another database. */
export const staleState = 'AL001'
export const foreignState = 'AL002'

export const stale = (path: string): string =>
  `raise sqlstate '${staleState}' using message = format('the job %s has ended, or has gone to another worker', ${path})`

export const staging = `
-- Converts a path to the job's primary key, QUEUE_NUMBER/ID.
create function job_name(p_path text) returns text language plpgsql stable as $$
begin
  return (select number from queue_row(split_part(p_path, '/', 1))) || '/' || split_part(p_path, '/', 2);
end $$;

-- Runs in the user's transaction. For adds, it returns t (new) or f (duplicate) for each job. For a completion, it
-- returns the id of the transaction or savepoint: the row's 32-bit xmin, widened to 64 bits.
create function stage_jobs(p_request jsonb) returns text language plpgsql ${entrySettings} as $$
declare
  v_now bigint := now_ms();
  v_queue text := p_request->>'queue';
  v_entries jsonb := p_request->'entries';
  v_top bigint := pg_current_xact_id()::text;
  v_path text;
  v_writer bigint := greatest(v_top, ${markOf('v_queue')});
  v_reply text := '';
  c record;
begin
  if exists (select from job_store where id <> (p_request->>'store')::uuid) then raise sqlstate '${foreignState}'; end if;
  for c in select * from ${entries('v_entries')} loop
    v_path := v_queue || '/' || c.id;
    if c."ifDelivery" is not null then
      insert into job_staged (delivery, queue, path, writer, entry)
        select delivery, v_queue, v_path, v_writer, (v_entries->0) - 'ifVersion' from jobs where name = job_name(v_path) and delivery = c."ifDelivery"
        on conflict do nothing returning v_top + ((xmin::text::bigint - v_top) & 4294967295) into v_reply;
      if not found then ${stale('v_path')}; end if;
      return v_reply;
    end if;
    -- Reading job_staged would make serializable producers abort each other.
    if exists (select from jobs j where name = job_name(v_path) and ${isInTheWay('v_now')})
      or current_setting('transaction_isolation') <> 'serializable' and exists (select from job_staged where path = v_path and delivery is null)
    then v_reply := v_reply || 'f'; continue; end if;
    insert into job_staged (queue, path, writer, entry)
      values (v_queue, v_path, v_writer, v_entries->(c.ordinality::int - 1) || jsonb_build_object('atMs', moment_of(c."atMs", c."delayMs", v_now)));
    v_reply := v_reply || 't';
  end loop;
  -- NOTIFY holds a server-wide lock through the commit. So it is left to a client that announces its jobs afterwards.
  if p_request ? 'announces' then return v_reply; end if;
  perform pg_notify(${common}, v_queue), notify_queue(v_queue, 'all', v_queue), notify_queue(v_queue, 'workers', v_queue);
  return v_reply;
end $$;

create function is_end_committed(p_transaction xid8, p_fence bytea, p_delivery bigint) returns boolean language plpgsql ${entrySettings} as $$
begin
  -- If the delivery's fence still exists, the completion has not committed. A crash may have reused the transaction id.
  if exists (select from job_key(p_fence) where create_revision = p_delivery) then return false; end if;
  return pg_xact_status(p_transaction) is not distinct from 'committed';
exception when invalid_parameter_value then
  -- A crash has made the server forget the transaction.
  return false;
end $$;

-- Applies the oldest staged rows to the queue, which the caller has locked. Returns false if more remain.
create function take_staged(p_name text) returns boolean language plpgsql as $$
declare
  v_before job_queues := (select k from queue_row(p_name) k where dropped_ms is null);
  q job_queues := coalesce(v_before, create_queue(p_name));
  v_now bigint := now_ms();
  v_adds jsonb;
  v_oldest_open bigint := pg_snapshot_xmin(pg_current_snapshot())::text;
  v_ends jsonb;
  v_is_all boolean;
begin
  -- The producer has announced these jobs, so nobody is notified.
  q.followed_until_ms := 0;
  with first as (
    select ctid, sum(bytes) over (order by seq) - bytes < ${maxTakenBytes} as fits from job_staged where queue = p_name and seq >= (
      select case when count(*) < ${maxTaken} then min(seq) else 0 end from (select seq ${stagedIn('p_name', 'q.staged_from')} limit ${maxTaken}) live
    ) order by seq limit ${maxTaken}
  ), taken as (
    delete from job_staged where ctid = any(array(select ctid from first where fits)) returning *
  )
  select jsonb_agg(entry order by seq) filter (where delivery is null), jsonb_agg(entry order by seq) filter (where delivery is not null),
    (select count(*) < ${maxTaken} and bool_and(fits) is not false from first)
  into v_adds, v_ends, v_is_all from (select distinct on (path, delivery) * from taken order by path, delivery, seq) once;
  if v_ends is not null then q := (change_jobs(q, v_ends, v_now)).q; end if;
  if v_adds is not null then q := (add_jobs(q, v_adds, null, v_now)).q; end if;
  if v_is_all then q.staged_from := greatest(q.staged_from, v_oldest_open); end if;
  perform save_queue(q, q, v_now);
  return v_is_all;
end $$;
`
