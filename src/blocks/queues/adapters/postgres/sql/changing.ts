// The SQL functions for all job commands but `claim`. Each takes `q`, the locked row of its queue, and returns it with
// the reply as JSON. A line is the jobs of one state, sorted by (rank, seq). A lane is the jobs of one key. `q.tick` is
// the counter behind versions and positions. `record_moves` updates the queue's counts, and `tables.ts` has the
// columns. Joins say `name = any(array[x])`, which can only be an index lookup. An old plan may scan for `name = x`.
import { movesOf } from './bookkeeping.ts'
import { is, never } from './tables.ts'

/** SQL that reads each entry of a JSON array as a row `c`. */
export const entries = (json: string): string =>
  `jsonb_populate_recordset(null::job_entry, ${json}) with ordinality c`

/** SQL for whether the stored job `j` keeps the entry `c` from being added. */
export const isInTheWay = (now: string): string =>
  `not (c."replacesEnded" is true and (j.state = ${is.dead} or has_ended(j.state) and j.unique_until_ms <= ${now}))`

/** SQL for whether the stored job `j` meets the preconditions of the change `c`. */
const isAsExpected = `(c."ifVersion" is null or c."ifVersion" = j.version)
  and (c."ifDelivery" is null or c."ifDelivery" = j.delivery and j.state = ${is.active})
  and (c."ifState" is null or is_among(j.state, c."ifState"))`

/** A trim stops after skipping this many jobs whose ids are still reserved. The next trim continues from there. */
const maxSpared = 1_000

const whenDue = `case c.place when 'front-when-due' then -1 when 'back-when-due' then 1 end`

/** SQL that ends a change command. `v_done` has the numbers of the changes that succeeded, counting from 1. */
const returnChanged = `if v_done is null then return (q, 'null'::text); end if;
  q.tick := v_tick + jsonb_array_length(p_changes);
  return (record_moves(q, v_moves, v_events, p_now),
    concat('[', v_tick, ',', case when cardinality(v_done) < jsonb_array_length(p_changes) then to_json(v_done) else 'null' end, ']'));`

// `change_jobs` at half the cost, for workers that complete or remove their own jobs. A change is `[id, ifDelivery,
// ifVersion, event, body, note]`, where a version of -1 matches any.
const endHeld = (name: string, state: number, statement: string): string => `
create function ${name}(q job_queues, p_changes jsonb, p_now bigint) returns job_outcome language plpgsql as $$
declare
  v_prefix text := q.number || '/';
  v_tick bigint := q.tick;
  v_moves job_move[];
  v_events text[];
  v_done bigint[];
begin
  with moved as (
    ${statement} jsonb_array_elements(p_changes) with ordinality asked(c, n)
    where name = any(array[v_prefix || (c->>0)]) and state = ${is.active} and delivery = (c->1)::bigint and (c->2)::bigint in (version, -1)
    returning n, lane, is_starting, rank, seq, concat_ws('/', c->>0, '${is.active}/${state}', attempts, c->>3) as event
  )
  select ${movesOf('lane is null and not is_starting', is.active, state, `${is.active}, ${state}, lane, false, false, false, false, true, is_starting`)},
    array_agg(event), array_agg(n) into v_moves, v_events, v_done from moved;
  ${returnChanged}
end $$;`

const completion = `update jobs set line = line_of(q.number, ${is.completed}), state = ${is.completed}, rank = p_now, at_ms = p_now, seq = v_tick + n,
      version = v_tick + n, delivery = 0, worker = '', body = coalesce(c->>4, body), note = coalesce(c->>5, note) from`

export const changing = `
-- Deletes finished jobs by name, and lowers their counts.
create function forget_ended(inout q job_queues, p_names text[]) language plpgsql as $$
declare
  v_gone record;
begin
  for v_gone in with gone as (delete from jobs where name = any(p_names) returning state) select state, count(*) from gone group by state loop
    q.counts[v_gone.state] := q.counts[v_gone.state] - v_gone.count;
  end loop;
end $$;

-- Adds jobs that have distinct ids, and replies with the ids that were taken. Or adds jobs without ids, and replies
-- with the numbers that they got. It skips the numbers in p_reserved.
create function add_jobs(q job_queues, p_jobs jsonb, p_reserved jsonb, p_now bigint) returns job_outcome language plpgsql as $$
declare
  v_prefix text := q.number || '/';
  v_numbers text[];
  v_taken text[];
  v_replaced text[];
  v_moves job_move[];
  v_events text[];
begin
  if p_jobs->0 ? 'id' then
    select array_agg(c.id) filter (where ${isInTheWay('p_now')}), array_agg(j.name) filter (where not ${isInTheWay('p_now')}) into v_taken, v_replaced
    from jsonb_to_recordset(p_jobs) c(id text, "replacesEnded" boolean) join jobs j on j.name = any(array[v_prefix || c.id]);
    if cardinality(v_taken) = jsonb_array_length(p_jobs) then return (q, to_json(v_taken)::text); end if;
    if v_replaced is not null then q := forget_ended(q, v_replaced); end if;
  else
    v_numbers := array(
      select n::text from (select generate_series(q.last_number + 1, ${never}) n) numbers
      where (select state from jobs where name = v_prefix || n) is null and (p_reserved ? n::text) is not true limit jsonb_array_length(p_jobs));
    q.last_number := v_numbers[cardinality(v_numbers)];
  end if;
  with asked as (
    select coalesce(c.id, v_numbers[c.ordinality]) as id, v_prefix || nullif(c.key, '') as lane, q.tick + c.ordinality as version,
      state_of(coalesce(c.state, 'waiting'), c.key <> '') as state, coalesce(c.priority, 0) as priority, coalesce(c.attempts, 0) as attempts,
      (q.tick + c.ordinality) * case c.place when 'front' then -1 else 1 end as place, ${whenDue} as when_due,
      case when c.state not in ('waiting', 'blocked') then coalesce(moment_of(c."atMs", c."delayMs", p_now), p_now) else 0 end as at_ms,
      coalesce(whole_ms(p_now + nullif(c."uniqueForMs", 0)), 0) as unique_until_ms, c.body, coalesce(c.note, '') as note, c.event
    from ${entries('p_jobs')} where v_taken is null or c.id <> all(v_taken)
  ), moved as (
    insert into jobs select line_of(q.number, state), rank_of(state, priority, at_ms), case when has_ended(state) then version else place end,
      place, version, at_ms, 0, unique_until_ms, attempts, priority, state, when_due, false, v_prefix || id, lane, '', note, body from asked
    returning state, lane, rank, seq, priority, attempts, state = ${is.waiting} and priority = 0 and attempts = 0 as is_plain
  )
  select ${movesOf('is_plain', is.none, is.waiting, `${is.none}, state, lane, false, priority <> 0, false, attempts > 0, false, false`)},
    array(select concat_ws('/', id, ${is.none}, state, attempts, event) from asked)
  into v_moves, v_events from moved;
  q.tick := q.tick + jsonb_array_length(p_jobs);
  return (record_moves(q, v_moves, v_events, p_now), to_json(coalesce(v_numbers, v_taken, '{}'))::text);
end $$;

-- Applies changes: "asked" computes each job's new fields, and "removed" and "changed" write them. The nth change
-- gives the version tick + n. Replies with the tick and, unless all succeeded, each n that did.
create function change_jobs(q job_queues, p_changes jsonb, p_now bigint) returns job_outcome language plpgsql as $$
declare
  v_prefix text := q.number || '/';
  v_tick bigint := q.tick;
  v_moves job_move[];
  v_events text[];
  v_done bigint[];
begin
  with asked as (
    select j.ctid as address, c.ordinality as n, c.id, c.body, c.note, c.event, j.lane, j.state as was, j.seq as old_seq,
      coalesce(state_of(c.state, j.lane is not null), j.state) as state, c.state is null as is_kept, coalesce(c."keptVersion", v_tick + c.ordinality) as version,
      coalesce(c.priority, j.priority) as priority, coalesce(c.attempts, j.attempts) as attempts,
      case c.place when 'front' then -v_tick - c.ordinality when 'back' then v_tick + c.ordinality else j.place end as place,
      case when c.place is null and j.state = ${is.delayed} then j.when_due else ${whenDue} end as when_due,
      case when j.state = ${is.delayed} and coalesce(c.state, 'delayed') = 'delayed' then coalesce(moment_of(c."atMs", c."delayMs", p_now), j.at_ms)
        when c.state is null then j.at_ms when c.state in ('waiting', 'blocked') then 0
        else coalesce(moment_of(c."atMs", c."delayMs", p_now), p_now) end as at_ms,
      j.priority <> 0 as was_prioritized, j.attempts > 0 as was_retry, c."ifDelivery" is not null as is_fenced, j.is_starting and j.state = ${is.active} as was_starting
    from ${entries('p_changes')} join jobs j on j.name = any(array[v_prefix || c.id]) where ${isAsExpected}
  ), moved as not materialized (
    select *, rank_of(state, priority, at_ms) as rank,
      case when not has_ended(state) then place when is_kept then old_seq else v_tick + n end as seq
    from asked
  ), removed as (
    delete from jobs where ctid = any(array(select address from asked where state = ${is.none}))
  ), changed as (
    update jobs j set line = line_of(q.number, m.state), rank = m.rank, seq = m.seq, place = m.place, version = m.version, at_ms = m.at_ms,
      attempts = m.attempts, priority = m.priority, state = m.state, when_due = m.when_due, is_starting = false,
      delivery = case when m.is_kept then j.delivery else 0 end, worker = case when m.is_kept then j.worker else '' end,
      note = coalesce(m.note, j.note), body = coalesce(m.body, j.body)
    from moved m where j.ctid = m.address and m.state <> ${is.none}
  )
  select array_agg(row(was, state, lane, was_prioritized, priority <> 0, was_retry, attempts > 0, is_fenced, was_starting, 1, rank, seq)::job_move),
    array_agg(concat_ws('/', id, was, state, attempts, event)) filter (where was <> state or event is not null), array_agg(n)
  into v_moves, v_events, v_done from moved;
  ${returnChanged}
end $$;
${endHeld('remove_held', is.none, 'delete from jobs using')}
${endHeld('complete_held', is.completed, completion)}

-- Whether every add or change of a command would succeed.
create function can_apply(p_queue bigint, p_command jsonb, p_now bigint) returns boolean language plpgsql as $$
begin
  if p_command ? 'jobs' then
    return not exists (select from ${entries(`p_command->'jobs'`)} join jobs j on j.name = any(array[p_queue || '/' || c.id]) where ${isInTheWay('p_now')});
  end if;
  return coalesce(jsonb_array_length(p_command->'changes'), 0) = (
    select count(*) from ${entries(`p_command->'changes'`)} join jobs j on j.name = any(array[p_queue || '/' || c.id]) where ${isAsExpected});
end $$;

-- Deletes the oldest finished jobs, but spares those whose ids are still reserved (unique_until_ms). After many such
-- jobs, it saves [rank, seq, count, until] in q.spared, and the next trim continues from there (v_known).
create function trim_jobs(q job_queues, p_trim jsonb, p_now bigint) returns job_outcome language plpgsql as $$
declare
  v_state int := state_of(p_trim->>'state', false);
  v_excess bigint := coalesce(q.counts[v_state] - (p_trim->>'keep')::bigint, 0);
  v_old_ms bigint := coalesce(p_now - whole_ms((p_trim->>'ageMs')::float8), -${never});
  v_most bigint := p_trim->>'most';
  v_names text[] := '{}';
  v_known jsonb := case when (q.spared->v_state::text->3)::bigint > p_now then q.spared->v_state::text end;
  v_rank bigint := coalesce((v_known->0)::bigint, q.head_rank[v_state]);
  v_seq bigint := coalesce((v_known->1)::bigint, q.head_seq[v_state]);
  v_spared bigint := coalesce((v_known->2)::bigint, 0);
  v_until_ms bigint := v_known->>3;
  j record;
  v_batch record;
begin
  -- The fast path: a busy queue has a whole batch of excess jobs, and usually none must be spared.
  if v_known is null and v_excess >= v_most then
    select array_agg(ctid) as addresses, array_agg(name) as names, max(array[rank, seq]) as last, max(unique_until_ms) as until_ms into v_batch from (
      select ctid, name, rank, seq, unique_until_ms from jobs where line = line_of(q.number, v_state) and (rank, seq) >= (v_rank, v_seq)
      order by rank, seq limit v_most) oldest;
    if v_batch.until_ms <= p_now then
      delete from jobs where ctid = any(v_batch.addresses);
      q.counts[v_state] := q.counts[v_state] - cardinality(v_batch.names);
      q.head_rank[v_state] := v_batch.last[1];
      q.head_seq[v_state] := v_batch.last[2];
      return (q, to_json(v_batch.names)::text);
    end if;
  end if;
  for j in
    select name, rank, seq, unique_until_ms from jobs where line = line_of(q.number, v_state) and (rank, seq) >= (v_rank, v_seq) order by rank, seq
  loop
    exit when cardinality(v_names) >= v_most or cardinality(v_names) + v_spared >= v_excess and j.rank > v_old_ms;
    if j.unique_until_ms > p_now then
      v_spared := v_spared + 1;
      v_until_ms := least(v_until_ms, j.unique_until_ms);
      continue when v_spared % ${maxSpared} > 0;
      q.spared := q.spared || jsonb_build_object(v_state, array[j.rank, j.seq + 1, v_spared, v_until_ms]);
      exit;
    end if;
    v_names := array_append(v_names, j.name);
    continue when v_spared > 0;
    q.head_rank[v_state] := j.rank;
    q.head_seq[v_state] := j.seq;
  end loop;
  return (forget_ended(q, v_names), to_json(v_names)::text);
end $$;

-- Changes a queue's settings. A wake_ms of 1 is in the past, so the next claim checks that sleeping lane again.
create function configure_queue(inout q job_queues, p_change jsonb, p_now bigint) language plpgsql as $$
declare
  v_hold_ms bigint := whole_ms((p_change->>'holdMs')::float8);
  v_lane text := q.number || '/' || (p_change->>'resetKey');
begin
  if p_change->'limits' <> q.limits or p_change->'isPaused' = 'false' and q.is_paused or v_hold_ms is not null then
    q.work_notices := q.work_notices + 1;
  end if;
  if p_change->'limits' <> q.limits then
    q.limits := p_change->'limits';
    update job_lanes set wake_ms = 1 where queue = q.number and wake_ms > 1;
  end if;
  if v_lane is not null then
    delete from job_starts where lane = v_lane;
    update job_lanes set wake_ms = 1 where lane = v_lane and wake_ms > 1;
    q.work_notices := q.work_notices + 1;
  end if;
  if v_hold_ms = 0 then delete from job_starts where lane = q.number || '/'; end if;
  q.held_until_ms := case v_hold_ms when 0 then 0 else coalesce(p_now + v_hold_ms, q.held_until_ms) end;
  q.is_paused := coalesce((p_change->>'isPaused')::boolean, q.is_paused);
  q.meta := jsonb_strip_nulls(q.meta || coalesce(p_change->'meta', '{}'));
  q.last_number := greatest(q.last_number, (p_change->>'lastNumber')::bigint);
  q.token := greatest(q.token, (p_change->>'lastToken')::bigint);
end $$;

-- Drops an empty queue. Its row stays for a minute, so that readers get the last events. A later drop purges it.
create function drop_queue(inout q job_queues, p_now bigint) language plpgsql as $$
declare
  v_old job_queues;
begin
  if 0 <> any(q.counts) or q.dropped_ms is not null then return; end if;
  delete from job_starts where queue = q.number;
  select p_now, '{}', '{}', false, 0, 0, 0, 0, 0
    into q.dropped_ms, q.limits, q.meta, q.is_paused, q.held_until_ms, q.last_number, q.added, q.completed, q.failed;
  for v_old in select * from job_queues where dropped_ms < p_now - 60000 limit 8 loop
    continue when not pg_try_advisory_xact_lock(queue_lock(v_old.name));
    delete from job_queues where name = v_old.name and dropped_ms = v_old.dropped_ms;
    continue when not found;
    delete from job_events where queue = v_old.number;
    update job_store set tick = greatest(tick, v_old.tick), token = greatest(token, v_old.token);
  end loop;
end $$;
`
