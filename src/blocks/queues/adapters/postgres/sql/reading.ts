// The SQL functions that read jobs, status and events. The entry point is `read_jobs`, near the end. Reads see one
// snapshot, and lock the queue only to take in staged jobs: those that users' transactions have written.
// `q` is the queue's row. A line is the jobs of one state, sorted by (rank, seq), and its head is where scans start.
// Waiting jobs are in two lines, with and without a key. `tables.ts` has the columns.
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { usingMarks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { newest } from './hot-rows.ts'
import { is, jobJson, never, maxReplyBytes } from './tables.ts'

const eventBytesRead = 512 * 1024
/** After a read of its events, every change of the queue is notified for at least this long. */
export const followedMs = 10_000

/** SQL for one page of a state's rows between the bounds `v_low` and `v_high`, in this direction. */
const page = (direction: 'asc' | 'desc'): string => {
  const bounds =
    direction === 'asc'
      ? '(rank, seq) > (v_low[1], v_low[2]) and rank <= v_high[1]'
      : '(rank, seq) < (v_high[1], v_high[2]) and rank >= v_low[1]'
  const order = `order by rank ${direction}, seq ${direction}`
  const rowsOf = (
    state: string,
  ) => `(select * from jobs where line = line_of(q.number, ${state}) and ${bounds}
      and (v_worker is null or worker = v_worker) ${order} limit least(q.counts[${state}], v_offset + v_limit + 1))`
  return `select * from (${rowsOf('v_state')} union all select * from ${rowsOf(`${is.keyed}`)} keyed where v_state = ${is.waiting}) merged ${order} offset v_offset`
}

export const reading = usingMarks`
-- Returns [jobs, cursor]. The cursor is RANK:SEQ of the last job, and is absent on the last page.
create function list_jobs(q job_queues, p_query jsonb) returns text language plpgsql stable as $$
declare
  v_state int := state_of(p_query->>'state', false);
  v_worker text := p_query->>'worker';
  v_limit bigint := p_query->>'limit';
  v_offset bigint := coalesce((p_query->>'offset')::bigint, 0);
  v_cursor bigint[] := string_to_array(p_query->>'cursor', ':');
  v_low bigint[] := array[coalesce(-(p_query#>>'{priority,max}')::bigint, -${never}), -${never}];
  v_high bigint[] := array[coalesce(-(p_query#>>'{priority,min}')::bigint, ${never}), ${never}];
  v_rows refcursor;
  v_jobs text[] := '{}';
  v_bytes bigint := 0;
  j jobs;
begin
  if v_state <> ${is.waiting} or q.counts[${is.keyed}] = 0 then v_low := greatest(v_low, array[q.head_rank[v_state], q.head_seq[v_state] - 1]); end if;
  if p_query->'isDescending' = 'true' then
    v_high := least(v_high, v_cursor);
    open v_rows no scroll for ${page('desc')};
  else
    v_low := greatest(v_low, v_cursor);
    open v_rows no scroll for ${page('asc')};
  end if;
  loop
    fetch v_rows into j;
    exit when not found or cardinality(v_jobs) >= v_limit or v_bytes > ${maxReplyBytes};
    v_jobs := array_append(v_jobs, ${jobJson});
    v_bytes := v_bytes + octet_length(j.body) + octet_length(j.note);
    v_cursor := array[j.rank, j.seq];
  end loop;
  return concat('[[', array_to_string(v_jobs, ','), ']', case when found then ',"' || array_to_string(v_cursor, ':') || '"' end, ']');
end $$;

create function queue_status(q job_queues, p_now bigint) returns text language plpgsql stable as $$
begin
  return json_build_object('nowMs', p_now, 'counts', q.counts, 'prioritized', q.prioritized,
    'retrying', json_build_object('waiting', q.retrying_waiting, 'delayed', q.retrying_delayed),
    'totals', json_build_object('added', q.added, 'completed', q.completed, 'failed', q.failed),
    -- Read the active jobs from the back of their line, where few index entries are dead.
    'workers', (select coalesce(json_object_agg(worker, count), '{}') from (select worker, count(*) from (
      select worker from jobs where line = line_of(q.number, ${is.active}) order by rank desc, seq desc limit q.counts[${is.active}]
    ) active group by worker) workers),
    'heldForMs', greatest(p_now, q.held_until_ms, (select free_ms from rate_room(q.number || '/', q.limits->'rate', q.starting, p_now) where room <= 0)) - p_now,
    'limits', q.limits, 'isPaused', q.is_paused, 'meta', q.meta, 'lastNumber', q.last_number, 'lastToken', q.token);
end $$;

-- Returns [from, next, end, [[start, events], ...]]: byte offsets in the event log, and its rows from there.
create function read_events(q job_queues, p_from bigint) returns text language plpgsql stable as $$
declare
  v_end bigint := coalesce(q.events_end, 1);
  v_from bigint := greatest(least(p_from, v_end), q.events_from, 1);
  v_next bigint := least(v_from + ${eventBytesRead}, v_end);
begin
  return format('[%s,%s,%s,[%s]]', v_from, v_next, v_end, (
    select string_agg(concat('[', start, ',', events, ']'), ',' order by start) from job_events where queue = q.number and start >= v_from and start < v_next));
end $$;

create function answer_query(p_name text, p_kind text, p_query jsonb) returns text language plpgsql stable as $$
declare
  q job_queues := (select k from queue_row(p_name) k);
begin
  case p_kind
    when 'events' then
      if p_query ? 'endOf' then return read_end(q, p_query); end if;
      return read_events(q, (p_query->>'from')::bigint);
    when 'list' then return list_jobs(q, p_query);
    when 'status' then
      if q.name is not null then return queue_status(q, now_ms()); end if;
      return (select json_build_object('nowMs', now_ms(), 'lastToken', token) from job_store);
    when 'get' then
      return (select concat('[', string_agg(${jobJson}, ','), ']') from jsonb_array_elements_text(p_query) id join jobs j on j.name = any(array[q.number || '/' || id]));
  end case;
end $$;

-- Returns null while staged jobs remain to be taken in. It answers only once everything that it saw is durable.
create function read_jobs(p_name text, p_kind text, p_query jsonb) returns text language plpgsql ${entrySettings} as $$
declare
  v_answer text;
begin
  if has_staged(p_name) then
    perform commit_durably(), pg_advisory_xact_lock(queue_lock(p_name));
    if not take_staged(p_name) then return null; end if;
  end if;
  if p_kind = 'events' and exists (select from queue_row(p_name) where followed_until_ms < now_ms() + ${followedMs}) then
    perform commit_durably(), pg_advisory_xact_lock(queue_lock(p_name));
    update job_queues set followed_until_ms = now_ms() + ${2 * followedMs} where ${newest('job_queues', 'name = p_name')};
  end if;
  v_answer := answer_query(p_name, p_kind, p_query);
  if pg_current_xact_id_if_assigned() is null then perform await_writer(p_name); else perform ${(marks) => marks.markStore}; end if;
  return v_answer;
end $$;

-- Returns the notifications that these queues would send now, for clients that poll.
create function poll_queues(p_names text[]) returns json language plpgsql stable ${entrySettings} as $$
begin
  return to_json(array(
    select queue_marks(q) from unnest(p_names) asked, queue_row(asked) q
    union all select name from unnest(p_names) name where has_staged(name)));
end $$;
`
