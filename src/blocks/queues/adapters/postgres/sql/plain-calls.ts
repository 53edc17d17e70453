// PostgreSQL's fast path for the most common call: one that ends, adds and claims jobs of one queue, which has no
// limits or keyed jobs. Start at `apply_plain_call`, which the three fragments `ending`, `adding` and `starting` go
// into. On anything unexpected it returns early. The call then rolls back, and the client takes the general path.
// `q` is the queue's locked row. A line is the jobs of one state, sorted by (rank, seq), and its head is where scans
// start. `q.tick` is the counter behind versions and positions. `tables.ts` has the columns.
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { type Marks, usingMarks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { isSession, nextSequence, nextWrite, stagedIn } from './hot-rows.ts'
import { notifyAll, offersMark } from './offers.ts'
import { is, never, maxReplyBytes } from './tables.ts'

const waiting = `q.counts[${is.waiting}]`

/** SQL that adds `count` jobs to a state's count and head. The first of the jobs has this rank and seq. */
export const enter = (state: number, count: string, rank: string, seq: string): string => `
    if q.counts[${state}] = 0 or (${rank}, ${seq}) < (q.head_rank[${state}], q.head_seq[${state}]) then
      q.head_rank[${state}] := ${rank};
      q.head_seq[${state}] := ${seq};
    end if;
    q.counts[${state}] := q.counts[${state}] + ${count};`

const endAs = (state: number, statement: string): string => `with ended as (
        ${statement} (select unnest(p_ended) as id, unnest(p_deliveries) as if_delivery, unnest(p_versions) as if_version, unnest(p_events) as event,
          unnest(p_end_bodies) as new_body, unnest(p_notes) as new_note, generate_series(1, v_count) as n) c
        where name = any(array[v_prefix || id]) and state = ${is.active} and delivery = if_delivery and (if_version is null or if_version = version)
        returning concat(id, '/${is.active}/${state}/', attempts, '/', event) as event
      ) select array_agg(event) into v_events from ended;`

const completion = `update jobs set line = line_of(q.number, ${is.completed}), state = ${is.completed}, rank = v_now, at_ms = v_now, seq = q.tick + n,
          version = q.tick + n, delivery = 0, worker = '', body = coalesce(new_body, body), note = coalesce(new_note, note) from`

const ending = `
    if p_notes is not null then ${endAs(is.completed, completion)}${enter(is.completed, 'v_count', 'v_now', 'q.tick + 1')}
    end if;
    if cardinality(v_events) is distinct from v_count then return; end if;
    v_reply := concat('[[', q.tick, ',null]]');
    q.counts[${is.active}] := q.counts[${is.active}] - v_count;
    q.completed := q.completed + v_count;
    q.tick := q.tick + v_count;`

const adding = `
    insert into jobs select line_of(q.number, ${is.waiting}), 0, n, n, n, 0, 0, 0, 0, 0, ${is.waiting}, null, false, v_prefix || id, null, '', '', body
    from (select unnest(p_added) as id, unnest(p_bodies) as body, generate_series(q.tick + 1, q.tick + cardinality(p_added)) as n) c on conflict do nothing;
    get diagnostics v_count = row_count;
    if v_count < cardinality(p_added) then return; end if;
    v_events := v_events || suffixed(p_added, '/${is.none}/${is.waiting}/0');
    v_reply := concat_ws(',', v_reply, '[[]]');
    v_was_empty := ${waiting} = 0;${enter(is.waiting, 'v_count', '0', 'q.tick + 1')}
    q.added := q.added + v_count;
    q.tick := q.tick + v_count;`

const inLine = `line = line_of(q.number, ${is.waiting})`

const starting = (marks: Marks): string => `
      select min(seq), max(seq), sum(bytes), greatest(q.token, ${marks.newestRevision}) + 1 into v_first, v_last, v_bytes, q.token from (
        select seq, octet_length(body) + octet_length(note) as bytes from jobs
        where ${inLine} and (rank, seq) >= (q.head_rank[${is.waiting}], q.head_seq[${is.waiting}]) order by rank, seq limit v_count) first;
      if v_bytes > ${maxReplyBytes} then return; end if;
      q.tick := q.tick + 1;
      with started as (
        update jobs set line = line_of(q.number, ${is.active}), state = ${is.active}, version = q.tick, at_ms = v_now, delivery = q.token, attempts = 1,
          is_starting = false, worker = p_worker
        where ${inLine} and rank = 0 and seq between v_first and v_last returning name, place, unique_until_ms, body, note
      )
      select array_agg(split_part(name, '/', 2)), json_build_array(q.token, q.tick, v_now, array_agg(split_part(name, '/', 2)),
        string_agg(place::text, ','), string_agg(unique_until_ms::text, ','), array_agg(note)), array_agg(body) into v_ids, v_claimed, bodies from started;
      if cardinality(v_ids) is distinct from v_count then return; end if;
      v_events := v_events || suffixed(v_ids, '/${is.waiting}/${is.active}/1/' || p_worker);
      v_claims := array[[1, q.number, q.token]];
      ${waiting} := ${waiting} - v_count;
      q.head_rank[${is.waiting}] := 0;
      q.head_seq[${is.waiting}] := v_last + 1;${enter(is.active, 'v_count', '0', 'v_first')}`

/** By line: the call; the jobs to end, which are removed if `p_notes` is null; the jobs to add, and the claim. */
const parameters = `p_client uuid, p_sequence bigint, p_name text,
  p_ended text[], p_deliveries bigint[], p_versions bigint[], p_events text[], p_end_bodies text[], p_notes text[],
  p_added text[], p_bodies text[], p_unless_from bytea, p_unless_end bytea, p_worker text, p_most int`

const applyPlainCall = usingMarks`create function apply_plain_call(${parameters}, out answer text, out bodies text[]) language plpgsql ${entrySettings} as $$
declare
  v_lock bigint := queue_lock(p_name);
  v_is_alone boolean := true;
  v_was_empty boolean;
  v_now bigint;
  v_prefix text;
  v_count int := cardinality(p_ended);
  v_first bigint;
  v_last bigint;
  v_bytes bigint;
  v_ids text[];
  v_events text[];
  v_claims bigint[];
  v_claimed text;
  v_reply text;
  v_idle text[];
  v_wants_offers boolean;
  q job_queues;
begin
  answer := '';
  -- Removals and claims touch different rows. So calls with nothing else share the queue while they remove, and then take turns by a second lock.
  if p_added is null and p_notes is null then
    perform pg_advisory_xact_lock_shared(v_lock);
    v_lock := queue_lock(p_name || '/');
  elsif not pg_try_advisory_xact_lock(v_lock) then
    perform pg_advisory_xact_lock(v_lock);
    v_is_alone := false;
  end if;
  if p_ended is not null and p_notes is null then
    select number || '/' into v_prefix from queue_row(p_name);
    ${endAs(is.none, 'delete from jobs using')}
  end if;
  if not pg_try_advisory_xact_lock(v_lock) then
    perform pg_advisory_xact_lock(v_lock);
    v_is_alone := false;
  end if;
  -- Decline unless the queue is simple, and no older job waits in the staging table or in the given range of keys.
  select * into q from queue_row(p_name) where dropped_ms is null and limits = '{}' and counts[${is.keyed}] + starting = 0
    and not exists (select ${stagedIn('p_name', 'staged_from')}) and not exists (select from keys where key >= p_unless_from and key < p_unless_end);
  if not found then return; end if;
  v_now := now_ms();
  v_idle := q.idle;
  v_prefix := q.number || '/';
  if p_worker is not null then
    if q.is_paused or q.held_until_ms > v_now or q.head_rank[${is.delayed}] <= v_now or q.prioritized + q.retrying_waiting > 0 then return; end if;
  end if;
  if p_ended is not null then${ending}
  end if;
  if p_added is not null then${adding}
  end if;
  if p_worker is not null then
    v_wants_offers := right(p_worker, 1) = '${offersMark}';
    p_worker := rtrim(p_worker, '${offersMark}');
    v_count := least(p_most, ${waiting});
    if v_count > 0 then${starting}
    end if;
    if v_wants_offers and (v_count < p_most or q.idle <> '{}') then q := set_idle(q, p_worker, v_count < p_most); end if;
    v_reply := concat_ws(',', v_reply, concat('[[', coalesce(v_claims[1][3], 0), ',false,', coalesce((nullif(q.head_rank[${is.delayed}], ${never}) - v_now)::text, 'null'), ',', idle_place(q.idle, p_worker), ']]'));
    if v_events is null and q.idle = v_idle then answer := concat('[', v_reply, '],{}'); return; end if;
  end if;
  q := record_events(q, v_events);
  if v_was_empty and ${waiting} > 0 then q.work_notices := q.work_notices + 1; end if;
  if v_was_empty and ${waiting} > 0 or q.followed_until_ms > v_now then
    ${notifyAll}
    -- A transaction that notifies must not wait for its flush.
    v_is_alone := false;
  end if;
  if p_added is not null and q.idle <> '{}' and ${waiting} > 0 then q := offer_work(q); end if;
  update job_queues set tick = q.tick, token = q.token, counts = q.counts, head_rank = q.head_rank, head_seq = q.head_seq, added = q.added,
    completed = q.completed, events_from = q.events_from, events_end = q.events_end, work_notices = q.work_notices,
    writer = p_client, writer_sequence = p_sequence, idle = q.idle, ${nextWrite} where name = p_name and era = q.era;
  -- v_is_alone: no other client writes this queue. So keep it locked during the sync, which saves a second transaction.
  v_is_alone := v_is_alone and q.idle = v_idle and q.writer is not distinct from p_client;
  -- Remember the reply for a retry. If other clients use the queue, commit without waiting for the disk.
  update job_sessions set ${nextSequence}, used_ms = v_now, reply = v_reply, claims = v_claims,
    synced = case when v_is_alone then p_sequence else synced end where ${isSession('p_client')} and sequence < p_sequence;
  -- A new client gets a session, and those unused for a day go. Otherwise its first claim would take the general path.
  if not found then
    insert into job_sessions values (p_client, p_sequence, 0, v_now, v_reply, v_claims) on conflict do nothing;
    if not found or (select era > 0 from session_row(p_client)) then return; end if;
    delete from job_sessions where ctid = any(array(select ctid from job_sessions where used_ms < v_now - 86400000 for update skip locked));
  end if;
  if not v_is_alone then perform set_config('synchronous_commit', 'off', true);
  elsif p_ended is not null or p_worker is not null then v_is_alone := ${(marks) => marks.markStore}; end if;
  answer := concat('[', v_reply, '],', coalesce(v_claimed, '{}'));
end $$;`

// The entry point. It answers with empty text if it declines. After a commit that did not wait for the disk, it waits
// in a second transaction. A call that wrote nothing waits until the queue's last write is durable.
export const plainCalls = (schema: string, marks: Marks): string => `
create function suffixed(ids text[], suffix text) returns text[] language sql stable as $$
  select string_to_array(array_to_string(ids, suffix || E'\\n') || suffix, E'\\n')
$$;

${applyPlainCall(marks)}

create procedure run_plain_jobs(${parameters}, inout answer text) language plpgsql as $$
declare
  v_is_durable boolean := ${schema}.commit_durably();
  v_done record;
begin
  answer := '';
  if current_setting('transaction_read_only') = 'on' or current_setting('transaction_isolation') <> 'read committed' then return; end if;
  v_done := ${schema}.apply_plain_call(${parameters.match(/p_\w+/g)?.join(', ')});
  if v_done.answer = '' then
    rollback;
    return;
  elsif current_setting('synchronous_commit') = 'off' then
    commit;
    v_is_durable := ${schema}.commit_durably();
    v_is_durable := ${schema}.mark_synced(p_client, p_sequence);
  elsif pg_current_xact_id_if_assigned() is null then
    commit;
    perform ${schema}.await_writer(p_name);
  end if;
  -- Encoding the bodies is slow, so it comes last, when the queue is usually unlocked.
  answer := concat('[', v_done.answer, ',' || to_json(v_done.bodies)::text, ']');
end $$;
`
