// The SQL for a queue's notifications. An offer wakes one idle worker instead of all. `q` is the queue's row, and
// `q.idle` lists its idle workers, oldest first. Each queue has notification channels of its own. A client listens on
// the common channel only if the schema had no offers when it connected.
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { maxOffers } from '../../../model/idle-workers.ts'
import { queuesPrefix } from '../../../queue-keys.ts'
import { is, waitingJobs } from './tables.ts'

/** A queue's channels. `all` gets its counters after each announced change, and `workers` if all workers must know. */
export type Address = 'all' | 'workers' | `offers/${string}` | `ends/${string}`
/** Follows the worker's name in a plain call that wants offers. */
export const offersMark = '/'

export const common = `'althing_' || current_schema() || ':jobs'`
/** SQL for whether `event`, which is `ID/FROM/TO/ATTEMPTS/TEXT`, ends its job. */
export const isEnd = `split_part(event, '/', 3) in ('${is.none}', '${is.completed}', '${is.cancelled}', '${is.dead}')`
export const notifyAll = `perform pg_notify(${common}, queue_marks(q)), notify_queue(q.name, 'all', queue_marks(q));`

export const offers = `
  create function notify_queue(p_name text, p_address text, p_payload text) returns void language sql as $$
    select pg_notify('althing:' || left(encode(sha256(convert_to(concat_ws('/', current_schema(), p_name, p_address), 'UTF8')), 'hex'), 24), p_payload)
  $$;

  -- Takes workers off the idle list, and notifies those that are still members, until enough have an offer.
  create function offer_work(inout q job_queues) language plpgsql as $$
  declare
    v_left int := greatest(1, least(${maxOffers}, ${waitingJobs}));
  begin
    while v_left > 0 and q.idle <> '{}' loop
      perform notify_queue(q.name, 'offers/' || q.idle[1], q.name) from keys where key = convert_to(concat('${queuesPrefix}', q.name, '/members/', q.idle[1]), 'UTF8');
      v_left := v_left - found::int;
      q.idle := q.idle[2:];
    end loop;
  end $$;

  -- Puts a worker on the idle list, or takes it off. A worker that leaves passes the remaining work on.
  create function set_idle(inout q job_queues, p_worker text, p_is_idle boolean) language plpgsql as $$
  begin
    if not p_is_idle then
      q.idle := array_remove(q.idle, p_worker);
      if q.idle <> '{}' and ${waitingJobs} + q.counts[${is.delayed}] > 0 then q := offer_work(q); end if;
    elsif p_worker <> all(q.idle) then q.idle := array_append(q.idle, p_worker); end if;
  end $$;

  -- Returns 3 for the newest idle worker, 2 for another on the list, and otherwise 1: see idlePlaces.
  create function idle_place(p_idle text[], p_worker text) returns int language sql immutable as $$
    select case when p_worker = p_idle[cardinality(p_idle)] then 3 when p_worker = any(p_idle) then 2 else 1 end
  $$;

  -- Returns [from, next, end, rows] as read_events does, but only with the newest event that ends one job.
  create function read_end(q job_queues, p_query jsonb) returns text language plpgsql stable as $$
  declare
    v_id text := p_query->>'endOf';
    v_end bigint := coalesce(q.events_end, 1);
    v_from bigint := greatest(least((p_query->>'from')::bigint, v_end), q.events_from, 1);
    v_found text;
  begin
    if p_query->'wasAnnounced' = 'true' or not exists (select from jobs where name = q.number || '/' || v_id and not has_ended(state)) then
      select json_build_array(start, array[event]) into v_found from job_events, json_array_elements_text(events::json) event
      where queue = q.number and start >= v_from and strpos(events, left(to_json(v_id || '/')::text, -1)) > 0
        and split_part(event, '/', 1) = v_id and ${isEnd} order by start desc limit 1;
    end if;
    return format('[%s,%s,%2$s,[%s]]', v_from, v_end, v_found);
  end $$;

  -- Announces the jobs of users' transactions that are over, and returns the ids of the open ones. It writes nothing.
  create function announce_staged(p_staged jsonb) returns json language plpgsql ${entrySettings} as $$
  declare
    v_open text[] := '{}';
    s record;
  begin
    for s in select * from jsonb_to_recordset(p_staged) given(writer text, queue text, ended text) loop
      if not pg_visible_in_snapshot(s.writer::xid8, pg_current_snapshot()) then v_open := v_open || s.writer; continue; end if;
      perform pg_notify(${common}, s.queue), notify_queue(s.queue, 'all', s.queue), set_config('synchronous_commit', 'off', true);
      if s.ended is not null then perform notify_queue(s.queue, 'ends/' || s.ended, s.queue); end if;
      perform notify_queue(name, 'offers/' || idle[1 + floor(random() * cardinality(idle))], name) from queue_row(s.queue) q
      where idle <> '{}' and (s.ended is null or ${waitingJobs} > 0);
    end loop;
    return to_json(v_open);
  end $$;`
