// The SQL that keeps a queue's derived state in step with its jobs. A command describes its changes as moves (the
// type `job_move`) and calls `record_moves`, the entry point at the end of this file.
// `q` is the queue's locked row, which the caller saves. A line is the jobs of one state, sorted by (rank, seq), and
// its head is where scans start. A lane is the jobs of one key. `tables.ts` has the columns.
import { isEnd } from './offers.ts'
import { is, never } from './tables.ts'

/** The event log keeps this many bytes. It may grow by `eventBytesCleared` before its oldest rows are deleted. */
export const eventBytesKept = 16 * 1024 * 1024
export const eventBytesCleared = 256 * 1024

// SQL that aggregates changed rows into `job_move[]`. Rows that satisfy `isPlain` touch no lane, rate or special
// count, and become a single move. Each other row becomes its own move, whose first nine fields are `ownFields`.
export const movesOf = (
  isPlain: string,
  was: number,
  state: number,
  ownFields: string,
): string => `array_append(
    array_agg(row(${ownFields}, 1, rank, seq)::job_move) filter (where not (${isPlain})),
    row(${was}, ${state}, null, false, false, false, false, true, false,
      count(*) filter (where ${isPlain}), min(rank) filter (where ${isPlain}), min(seq) filter (where ${isPlain}))::job_move)`

export const bookkeeping = `
-- Appends events (ID/FROM/TO/ATTEMPTS/TEXT) to the log, as one row that counts 64 bytes extra, and announces ends.
create function record_events(inout q job_queues, p_events text[]) language plpgsql as $$
declare
  v_json text := to_json(p_events);
begin
  if v_json is null then return; end if;
  if q.followed_until_ms > now_ms() then
    perform notify_queue(q.name, 'ends/' || split_part(event, '/', 1), q.name) from unnest(p_events) event where ${isEnd};
  end if;
  insert into job_events values (q.number, q.events_end, v_json);
  q.events_end := q.events_end + octet_length(v_json) + 64;
  if q.events_end - q.events_from < ${eventBytesKept + eventBytesCleared} then return; end if;
  delete from job_events where queue = q.number and start >= q.events_from and start < q.events_end - ${eventBytesKept};
  q.events_from := q.events_end - ${eventBytesKept};
end $$;

-- Counts the move's job starts for the rate limits of the queue and of their key, and deletes some expired counts.
create function record_starts(q job_queues, m job_move, p_now bigint) returns void language plpgsql as $$
declare
  v_own_ms numeric := q.limits#>>'{rate,perMs}';
  v_key_ms numeric := q.limits#>>'{perKey,rate,perMs}';
begin
  insert into job_starts as s
    select q.number, ceil((floor(p_now / part) + 1) * part), m.jobs, lane
    from (values (q.number || '/', v_own_ms / 20), (m.lane, v_key_ms / 20)) r(lane, part) where lane is not null and part > 0
    on conflict (lane, at_ms) do update set starts = s.starts + excluded.starts;
  delete from job_starts where ctid = any(array(
    select ctid from job_starts where queue = q.number and at_ms < (p_now - greatest(v_own_ms, v_key_ms))::bigint limit 100));
end $$;

-- Creates the rows of lanes that got waiting jobs, deletes those of empty ones, and wakes those with a freed slot.
create function record_lanes(inout q job_queues, p_moves job_move[]) language plpgsql as $$
declare
  v_rank bigint;
begin
  -- A lane has a row only while its jobs wait. So without waiting jobs, the rows of these lanes go, and none is woken.
  if q.counts[${is.keyed}] = 0 then
    delete from job_lanes where lane = any(array(select lane from unnest(p_moves)));
    q.tick := q.tick + cardinality(p_moves);
    return;
  end if;
  insert into job_lanes as l
    select q.number, 0, rank, q.tick + row_number() over (order by min(seq)), min(seq), -rank, lane
    from unnest(p_moves) where state = ${is.keyed} group by lane, rank
    on conflict (lane, priority) do update set head = excluded.head where excluded.head < l.head;
  delete from job_lanes l where lane = any(array(select lane from unnest(p_moves) where was = ${is.keyed})) and (
    select j.place from jobs j where j.lane = l.lane and j.state = ${is.keyed} and j.priority = l.priority and j.place >= l.head limit 1) is null;
  with woken as (
    update job_lanes set wake_ms = 0, turn = q.tick + 1
    where lane = any(array(select lane from unnest(p_moves) where was in (${is.active}, ${is.delayed}))) and wake_ms <> 0 returning rank
  )
  select least((select min(rank) from woken), min(rank)) into v_rank from unnest(p_moves) where state = ${is.keyed};
  if v_rank < q.head_rank[${is.keyed}] then
    q.head_rank[${is.keyed}] := v_rank;
    q.head_seq[${is.keyed}] := q.tick;
  end if;
  q.tick := q.tick + cardinality(p_moves);
end $$;

-- For each move: decides whether workers need a notice, then updates the counts, heads, totals and rate limits.
create function record_moves(inout q job_queues, p_moves job_move[], p_events text[], p_now bigint) language plpgsql as $$
declare
  m job_move;
  v_has_lanes boolean := false;
begin
  foreach m in array p_moves loop
    continue when m.jobs = 0;
    if m.lane is not null then v_has_lanes := true; end if;
    -- Workers wait only on an empty queue, at a limit, or for the next delayed job. Other moves need no notice.
    if (case when q.counts[${is.waiting}] + q.counts[${is.keyed}] = 0 then is_waiting(m.state)
        else q.limits <> '{}' and (is_waiting(m.state) or m.was_starting or m.was = ${is.delayed} or m.was = ${is.active} and m.state <> m.was) end)
      or m.state = ${is.delayed} and m.rank < q.head_rank[${is.delayed}]
    then q.work_notices := q.work_notices + 1; end if;
    if m.was = ${is.none} then q.added := q.added + m.jobs; else q.counts[m.was] := q.counts[m.was] - m.jobs; end if;
    if m.state <> ${is.none} then
      q.counts[m.state] := q.counts[m.state] + m.jobs;
      if m.state <> ${is.keyed} and (q.counts[m.state] = m.jobs or (m.rank, m.seq) < (q.head_rank[m.state], q.head_seq[m.state])) then
        q.head_rank[m.state] := m.rank;
        q.head_seq[m.state] := m.seq;
      end if;
    end if;
    if m.was = ${is.active} and m.state <> m.was then
      if m.state = ${is.completed} or m.state = ${is.none} and m.is_fenced then q.completed := q.completed + m.jobs;
      elsif m.state in (${is.delayed}, ${is.dead}) then q.failed := q.failed + m.jobs; end if;
      if not m.is_fenced then q.taken_notices := q.taken_notices + 1; end if;
    elsif has_ended(m.was) then
      q.spared := q.spared - m.was::text;
    elsif m.was = ${is.delayed} and q.counts[m.was] = 0 then
      q.head_rank[m.was] := ${never};
    end if;
    if m.is_prioritized or m.was_prioritized then
      q.prioritized := q.prioritized + m.jobs * ((m.is_prioritized and is_waiting(m.state))::int - (m.was_prioritized and is_waiting(m.was))::int);
    end if;
    if m.is_retry or m.was_retry then
      q.retrying_waiting := q.retrying_waiting + m.jobs * ((m.is_retry and is_waiting(m.state))::int - (m.was_retry and is_waiting(m.was))::int);
      q.retrying_delayed := q.retrying_delayed + m.jobs * ((m.is_retry and m.state = ${is.delayed})::int - (m.was_retry and m.was = ${is.delayed})::int);
    end if;
    if m.was_starting then
      q.starting := q.starting - m.jobs;
      perform record_starts(q, m, p_now);
    end if;
  end loop;
  if v_has_lanes then q := record_lanes(q, p_moves); end if;
  q := record_events(q, p_events);
end $$;
`
