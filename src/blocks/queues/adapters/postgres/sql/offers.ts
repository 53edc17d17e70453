// Addressed notifications. Each queue has channels of its own, beside the common one that releases up to 0.3 hear.
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { editFunction } from '../../../../../engines/postgres/sql/edit-function.ts'
import { maxOffers } from '../../../model/idle-workers.ts'
import { queuesPrefix } from '../../../queue-keys.ts'
import { is, never } from './tables.ts'

/** `all` gets the queue's counters after each change that is announced, and `workers` only those that concern every worker. */
export type Address = 'all' | 'workers' | `offers/${string}` | `ends/${string}`
/** Follows the worker's name in a plain call that wants offers. */
export const offersMark = '/'

const waiting = `q.counts[${is.waiting}] + q.counts[${is.keyed}]`
const common = `'althing_' || current_schema() || ':jobs'`
const isEnd = `split_part(event, '/', 3) in ('${is.none}', '${is.completed}', '${is.cancelled}', '${is.dead}')`
const notifyCommon = `perform pg_notify(${common}, queue_marks(q));`
export const notifyAll = `perform pg_notify(${common}, queue_marks(q)), notify_queue(q.name, 'all', queue_marks(q));`

const functions = `
  create function notify_queue(p_name text, p_address text, p_payload text) returns void language sql as $$
    select pg_notify('althing:' || left(encode(sha256(convert_to(concat_ws('/', current_schema(), p_name, p_address), 'UTF8')), 'hex'), 24), p_payload)
  $$;

  create function offer_work(inout q job_queues) language plpgsql as $$
  declare
    v_left int := greatest(1, least(${maxOffers}, ${waiting}));
  begin
    while v_left > 0 and q.idle <> '{}' loop
      perform notify_queue(q.name, 'offers/' || q.idle[1], q.name) from keys where key = convert_to(concat('${queuesPrefix}', q.name, '/members/', q.idle[1]), 'UTF8');
      v_left := v_left - found::int;
      q.idle := q.idle[2:];
    end loop;
  end $$;

  create function set_idle(inout q job_queues, p_worker text, p_is_idle boolean) language plpgsql as $$
  begin
    if not p_is_idle then
      q.idle := array_remove(q.idle, p_worker);
      if q.idle <> '{}' and ${waiting} + q.counts[${is.delayed}] > 0 then q := offer_work(q); end if;
    elsif p_worker <> all(q.idle) then q.idle := array_append(q.idle, p_worker); end if;
  end $$;

  -- An index of idlePlaces.
  create function idle_place(p_idle text[], p_worker text) returns int language sql immutable as $$
    select case when p_worker = p_idle[cardinality(p_idle)] then 3 when p_worker = any(p_idle) then 2 else 1 end
  $$;

  -- Answers as read_events, with only the newest end of one job.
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

  -- Announces what the finished transactions have staged, and returns the ids of the others. It locks and writes nothing.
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
      where idle <> '{}' and (s.ended is null or ${waiting} > 0);
    end loop;
    return to_json(v_open);
  end $$;`

const claims = [
  editFunction(
    'claim_jobs',
    [
      '  reply := json_build_array(',
      `  if p_claim ? 'wantsOffers' then
    q := set_idle(q, p_claim->>'worker', coalesce(cardinality(v_pick.addresses), 0) < (p_claim->>'most')::numeric);
  end if;
  reply := json_build_array(`,
    ],
    [`${never})) - p_now);`, `${never})) - p_now, idle_place(q.idle, p_claim->>'worker'), q.meta = '{}');`],
  ),
  editFunction(
    'apply_steps',
    [
      'queues[1] := record_events(',
      `if p_steps#>'{-1,commands,0}' ? 'wantsOffers' then q := set_idle(q, v_worker, p_steps#>'{-1,commands,0,most}' > '1'); end if;
    queues[1] := record_events(`,
    ],
    [`${never}) - p_now),`, `${never}) - p_now, idle_place(q.idle, v_worker), q.meta = '{}'),`],
  ),
  editFunction(
    'apply_plain_call',
    ['  v_reply text;', '  v_reply text;\n  v_idle text[];\n  v_wants_offers boolean;'],
    ['  v_now := now_ms();', '  v_now := now_ms();\n  v_idle := q.idle;'],
    [
      'v_count := least(p_most,',
      `v_wants_offers := right(p_worker, 1) = '${offersMark}';
    p_worker := rtrim(p_worker, '${offersMark}');
    v_count := least(p_most,`,
    ],
    [
      `v_reply := concat_ws(',', v_reply, concat('[[', coalesce(`,
      `if v_wants_offers and (v_count < p_most or q.idle <> '{}') then q := set_idle(q, p_worker, v_count < p_most); end if;
    v_reply := concat_ws(',', v_reply, concat('[[', coalesce(`,
    ],
    [`'null'), ']]'`, `'null'), ',', idle_place(q.idle, p_worker), ']]'`],
    ['if v_events is null then', 'if v_events is null and q.idle = v_idle then'],
    // A transaction that notifies must not wait for its flush.
    [
      `${notifyCommon} end if;`,
      `${notifyAll} v_is_alone := false; end if;
  if p_added is not null and q.idle <> '{}' and q.counts[${is.waiting}] > 0 then q := offer_work(q); end if;`,
    ],
    ['v_is_alone and q.writer', 'v_is_alone and q.idle = v_idle and q.writer'],
  ),
]

const changes = [
  editFunction(
    'save_queue',
    [
      '  update job_queues set',
      `  if q.idle <> '{}' then
    if q.dropped_ms is not null then
      q.idle := '{}';
      q.taken_notices := q.taken_notices + 1;
    elsif q.work_notices <> p_before.work_notices or q.added > p_before.added and ${waiting} > 0 then q := offer_work(q); end if;
  end if;
  update job_queues set`,
    ],
    [
      notifyCommon,
      `${notifyAll}
    if q.taken_notices <> p_before.taken_notices then perform notify_queue(q.name, 'workers', queue_marks(q)); end if;`,
    ],
  ),
  editFunction('record_events', [
    '  insert into job_events',
    `  if q.followed_until_ms > now_ms() then
    perform notify_queue(q.name, 'ends/' || split_part(event, '/', 1), q.name) from unnest(p_events) event where ${isEnd};
  end if;
  insert into job_events`,
  ]),
  editFunction('answer_query', [
    `when 'events' then return`,
    `when 'events' then if p_query ? 'endOf' then return read_end(q, p_query); end if; return`,
  ]),
]

/** NOTIFY holds a server-wide lock through the commit. So the producer announces staged jobs afterwards, and taking them in is silent. */
const staging = [
  editFunction('stage_jobs', [
    `perform pg_notify(${common}, v_queue);`,
    `if p_request ? 'announces' then return v_reply; end if;
  perform pg_notify(${common}, v_queue), notify_queue(v_queue, 'all', v_queue), notify_queue(v_queue, 'workers', v_queue);`,
  ]),
  editFunction(
    'take_staged',
    ['  with first as (', '  q.followed_until_ms := 0;\n  with first as ('],
    ['save_queue(q, v_before,', 'save_queue(q, q,'],
  ),
]

export const offers = [functions, ...claims, ...changes, ...staging].join('')
