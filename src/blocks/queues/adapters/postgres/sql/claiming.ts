// The SQL functions for the `claim` command. The entry point is `claim_jobs`, at the end: it makes due jobs wait,
// picks rows within the queue's limits, and starts them all in one statement.
// `q` is the queue's locked row. A line is the jobs of one state, sorted by (rank, seq), and its head is where scans
// start. A lane is the jobs of one key. `never` is a number beyond every time. `tables.ts` has the columns.
import { usingMarks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { movesOf } from './bookkeeping.ts'
import { is, jobTexts, never, maxReplyBytes, waitingJobs } from './tables.ts'

/** Bounds the jobs, and so the time, for which one claim locks its queue. If more are left, the worker claims again. */
const maxWork = 1_000

const fromHead = (state: number): string =>
  `from jobs where line = line_of(q.number, ${state}) and (rank, seq) >= (q.head_rank[${state}], q.head_seq[${state}])`

const bytes = 'octet_length(body) + octet_length(note) as bytes'

export const claiming = usingMarks`
-- Makes the due delayed jobs wait. The head of the delayed line is then the next due time.
create function promote_due(inout q job_queues, p_now bigint) language plpgsql as $$
declare
  v_changes jsonb;
begin
  select jsonb_agg(jsonb_build_object('id', split_part(name, '/', 2), 'state', 'waiting', 'keptVersion', version,
    'place', case when_due when -1 then 'front' when 1 then 'back' end) order by rank, seq) into v_changes
  from (select * ${fromHead(is.delayed)} and rank <= p_now order by rank, seq limit ${maxWork}) due;
  if v_changes is not null then q := (change_jobs(q, v_changes, p_now)).q; end if;
  q.head_rank[${is.delayed}] := coalesce((select rank ${fromHead(is.delayed)} order by rank, seq limit 1), ${never});
  q.head_seq[${is.delayed}] := -${never};
end $$;

-- Returns how many more starts a rate limit allows, and when it allows another. p_starting starts do not age yet.
create function rate_room(p_lane text, p_rate jsonb, p_starting bigint, p_now bigint, out room bigint, out free_ms bigint) language plpgsql as $$
declare
  v_per_ms bigint := ceil((p_rate->>'perMs')::numeric);
  v_part record;
begin
  room := (p_rate->>'max')::numeric - p_starting;
  free_ms := p_now + v_per_ms;
  for v_part in select at_ms, starts from job_starts where lane = p_lane and at_ms > p_now - v_per_ms order by at_ms desc loop
    exit when room <= 0;
    room := room - v_part.starts;
    free_ms := v_part.at_ms + v_per_ms;
  end loop;
end $$;

-- Returns when a key may start a job beyond the p_picked of this claim: 0 for now, or never until a job ends.
create function lane_wake_ms(p_lane text, p_limits jsonb, p_picked int, p_now bigint) returns bigint language plpgsql strict as $$
declare
  v_concurrency numeric := p_limits->>'concurrency';
  v_active bigint;
  v_starting bigint;
begin
  if p_picked >= v_concurrency then return ${never}; end if;
  select count(*), count(*) filter (where is_starting) into v_active, v_starting from jobs where lane = p_lane and state = ${is.active};
  if v_active + p_picked >= v_concurrency
    or v_concurrency = 1 and exists (select from jobs where lane = p_lane and state = ${is.delayed} and attempts > 0)
  then return ${never}; end if;
  if not p_limits ? 'rate' then return 0; end if;
  return (select case when room > 0 then 0 else free_ms end from rate_room(p_lane, p_limits->'rate', v_starting + p_picked, p_now));
end $$;

-- Picks the first waiting jobs of a queue without keyed ones. It halves their number until the reply fits.
create function pick_in_line(q job_queues, p_most bigint, p_now bigint) returns job_pick language plpgsql as $$
declare
  v_wanted bigint := least(p_most, q.counts[${is.waiting}]);
  v_count bigint := least(v_wanted, ${maxWork});
  v_picked tid[];
  v_last bigint[];
  v_fits boolean;
begin
  loop
    select array_agg(ctid), max(array[rank, seq]), sum(bytes) <= ${maxReplyBytes} or v_count = 1 into v_picked, v_last, v_fits
    from (select ctid, rank, seq, ${bytes} ${fromHead(is.waiting)} order by rank, seq limit v_count) first;
    exit when v_fits is not false;
    v_count := v_count / 2;
  end loop;
  q.head_rank[${is.waiting}] := v_last[1];
  q.head_seq[${is.waiting}] := v_last[2] + 1;
  return (q, v_picked, case when v_count < v_wanted then p_now end);
end $$;

-- Picks one job at a time, from the lane l whose turn it is. Jobs without a key (the next is v_plain) share one turn.
-- A lane that is at its limit is put to sleep instead, and an empty one is deleted.
create function pick_in_turns(q job_queues, p_most bigint, p_now bigint) returns job_pick language plpgsql as $$
declare
  v_picked tid[] := '{}';
  v_lanes text[] := '{}';
  v_bytes bigint := 0;
  v_wake_ms bigint;
  v_plain record;
  l record;
  j record;
begin
  p_most := least(p_most, ${waitingJobs});
  update job_lanes set wake_ms = 0 where ctid = any(array(
    select ctid from job_lanes where queue = q.number and wake_ms between 1 and p_now order by wake_ms, rank limit ${maxWork}));
  if found then q.head_rank[${is.keyed}] := -${never}; end if;
  select ctid, rank, seq, ${bytes} into v_plain ${fromHead(is.waiting)} and q.counts[${is.waiting}] > 0 order by rank, seq limit 1;
  for i in 1 .. ${maxWork} loop
    select ctid, * into l from job_lanes
    where queue = q.number and wake_ms = 0 and (rank, turn) >= (q.head_rank[${is.keyed}], q.head_seq[${is.keyed}]) order by rank, turn limit 1;
    if l.rank is null and v_plain.rank is null then
      return (q, v_picked, (select wake_ms from job_lanes where queue = q.number and wake_ms between 1 and ${never - 1} order by wake_ms limit 1));
    end if;
    q.tick := q.tick + 1;
    if l.rank is null or (v_plain.rank, q.turn) < (l.rank, l.turn) then
      j := v_plain;
      q.turn := q.tick;
      q.head_rank[${is.waiting}] := j.rank;
      q.head_seq[${is.waiting}] := j.seq + 1;
      select ctid, rank, seq, ${bytes} into v_plain ${fromHead(is.waiting)} order by rank, seq limit 1;
    else
      q.head_rank[${is.keyed}] := l.rank;
      q.head_seq[${is.keyed}] := l.turn;
      v_wake_ms := lane_wake_ms(l.lane, q.limits->'perKey', cardinality(array_positions(v_lanes, l.lane)), p_now);
      if v_wake_ms > 0 then update job_lanes set wake_ms = v_wake_ms where ctid = l.ctid; continue; end if;
      select ctid, rank, seq, ${bytes} into j from jobs
      where lane = l.lane and state = ${is.keyed} and priority = l.priority and place >= l.head order by place limit 1;
      if not found then delete from job_lanes where ctid = l.ctid; continue; end if;
      update job_lanes set turn = q.tick, head = j.seq + 1 where ctid = l.ctid;
      v_lanes := array_append(v_lanes, l.lane);
    end if;
    v_picked := array_append(v_picked, j.ctid);
    v_bytes := v_bytes + j.bytes;
    if cardinality(v_picked) = p_most then return (q, v_picked, null::bigint); end if;
    exit when v_bytes > ${maxReplyBytes};
  end loop;
  return (q, v_picked, p_now);
end $$;

-- Makes the picked rows active. They share a new fencing token, which is above the store's revision.
create function start_jobs(q job_queues, p_addresses tid[], p_worker text, p_is_rated boolean, p_now bigint) returns job_outcome language plpgsql as $$
declare
  v_moves job_move[];
  v_events text[];
  v_jobs text;
begin
  q.token := greatest(q.token, ${(marks) => marks.newestRevision}) + 1;
  with moved as (
    update jobs j set line = line_of(q.number, ${is.active}), state = ${is.active}, rank = 0, version = q.tick + n, at_ms = p_now,
      delivery = q.token, attempts = attempts + 1, is_starting = p_is_rated, worker = p_worker
    from unnest(p_addresses) with ordinality picked(address, n) where j.ctid = address
    returning ${jobTexts} as job, name, attempts, priority, lane, rank, seq, lane is null and priority = 0 and attempts = 1 as is_plain,
      state_of('waiting', lane is not null) as was
  )
  select ${movesOf('is_plain', is.waiting, is.active, `was, ${is.active}, lane, priority <> 0, false, attempts > 1, false, false, false`)},
    array_agg(concat_ws('/', split_part(name, '/', 2), case when is_plain then '${is.waiting}/${is.active}/1' else concat_ws('/', was, ${is.active}, attempts) end, p_worker)), to_json(array_agg(job))
  into v_moves, v_events, v_jobs from moved;
  q.tick := q.tick + cardinality(p_addresses);
  if p_is_rated then q.starting := q.starting + cardinality(p_addresses); end if;
  return (record_moves(q, v_moves, v_events, p_now), v_jobs);
end $$;

-- Replies with [delivery, isRated, retryAfterMs, idlePlace, hasNoMeta], which is stored for a retry. The jobs are not.
create function claim_jobs(inout q job_queues, p_claim jsonb, p_now bigint, out reply text, out claimed text) language plpgsql as $$
declare
  v_most bigint := least((p_claim->>'most')::numeric, (q.limits->>'concurrency')::numeric - q.counts[${is.active}]);
  v_is_rated boolean := q.limits ? 'rate' or q.limits#>'{perKey,rate}' is not null;
  v_retry_ms bigint;
  v_rate record;
  v_pick job_pick;
  v_started job_outcome;
begin
  if q.head_rank[${is.delayed}] <= p_now then q := promote_due(q, p_now); end if;
  if q.is_paused or q.counts[${is.waiting}] + q.counts[${is.keyed}] = 0 then
    v_most := 0;
  elsif q.held_until_ms > p_now then
    v_most := 0;
    v_retry_ms := q.held_until_ms;
  elsif q.limits ? 'rate' then
    v_rate := rate_room(q.number || '/', q.limits->'rate', q.starting, p_now);
    if v_rate.room < v_most then v_most := v_rate.room; v_retry_ms := v_rate.free_ms; end if;
  end if;
  if v_most > 0 then
    v_pick := case q.counts[${is.keyed}] when 0 then pick_in_line(q, v_most, p_now) else pick_in_turns(q, v_most, p_now) end;
    q := v_pick.q;
  end if;
  if v_pick.addresses <> '{}' then
    v_started := start_jobs(q, v_pick.addresses, p_claim->>'worker', v_is_rated, p_now);
    q := v_started.q;
    claimed := v_started.reply;
  end if;
  if p_claim ? 'wantsOffers' then
    q := set_idle(q, p_claim->>'worker', coalesce(cardinality(v_pick.addresses), 0) < (p_claim->>'most')::numeric);
  end if;
  reply := json_build_array(case when claimed is not null then q.token end, v_is_rated,
    least(v_retry_ms, v_pick.retry_ms, nullif(q.head_rank[${is.delayed}], ${never})) - p_now, idle_place(q.idle, p_claim->>'worker'), q.meta = '{}');
end $$;
`
