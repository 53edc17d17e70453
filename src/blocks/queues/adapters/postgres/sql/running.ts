// The SQL functions that run one write call of the job store: `run_jobs` (at the end) calls `apply_call`, which calls
// `apply_steps`. A call takes the store's lock if it has a `txn` on store keys, then an advisory lock for each queue.
// `q` is a queue's row, which changes in memory until `save_queue` writes it. `tables.ts` has the columns.
//
// A call does not hold a queue while the disk syncs: it commits without waiting, then waits in a second transaction.
// So clients share syncs. A call that only reads first waits for the sync of the queue's last writer, so no answer
// rests on a commit that a crash could undo. `marks` is SQL that records up to where the store is durable.
import { storeLimits } from '../../../../../core/contracts/store.ts'
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { byIndex } from '../../../../../engines/postgres/sql/flush-marks.ts'
import { type Marks, usingMarks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { directStart } from './direct-start.ts'
import { isSession, nextSequence, nextWrite, stagedIn } from './hot-rows.ts'
import { notifyAll } from './offers.ts'
import { is, jobJson, waitingJobs } from './tables.ts'

const changingColumns =
  `tick token last_number counts head_rank head_seq turn prioritized retrying_waiting retrying_delayed starting added completed
failed limits meta spared is_paused held_until_ms dropped_ms events_from events_end work_notices taken_notices writer writer_sequence idle staged_from`.split(
    /\s/,
  )

export const running = usingMarks`
-- The payload of a queue's notification: its name and three counters.
create function queue_marks(q job_queues) returns text language sql stable as $$
  select concat_ws('/', q.name, q.work_notices, q.taken_notices, q.events_end)
$$;

create function save_queue(q job_queues, p_before job_queues, p_now bigint) returns boolean language plpgsql as $$
begin
  -- Work that is already claimed is not announced. Each worker would answer with an empty claim.
  if q.token > p_before.token and ${waitingJobs} = 0 and q.head_rank[${is.delayed}] = p_before.head_rank[${is.delayed}] then
    q.work_notices := p_before.work_notices;
  end if;
  if q.idle <> '{}' then
    if q.dropped_ms is not null then
      q.idle := '{}';
      q.taken_notices := q.taken_notices + 1;
    elsif q.work_notices <> p_before.work_notices or q.added > p_before.added and ${waitingJobs} > 0 then q := offer_work(q); end if;
  end if;
  update job_queues set ${changingColumns.map((column) => `${column} = q.${column}`).join(', ')}, ${nextWrite} where name = q.name and era >= q.era;
  if p_before.name is null or q.work_notices <> p_before.work_notices or q.taken_notices <> p_before.taken_notices or q.followed_until_ms > p_now then
    ${notifyAll}
    if q.taken_notices <> p_before.taken_notices then perform notify_queue(q.name, 'workers', queue_marks(q)); end if;
  end if;
  return true;
end $$;

-- Checks a step's conditions, and applies its txn. Returns why the step is refused, or null.
create function admit_step(p_step jsonb, p_queues job_queues[], p_now bigint) returns jsonb language plpgsql as $$
declare
  v_command jsonb;
  v_meta meta;
  v_reply jsonb;
begin
  if p_step ? 'unless' then
    perform from keys where key >= decode(p_step#>>'{unless,0}', 'hex') and key < decode(p_step#>>'{unless,1}', 'hex') limit 1;
    if found then return '{"refused":"keys"}'; end if;
  end if;
  if not p_step ? 'isAtomic' then return null; end if;
  for v_command in select jsonb_array_elements(p_step->'commands') loop
    if not can_apply((p_queues[(v_command->>'queue')::int]).number, v_command, p_now) then return '{"refused":"job"}'; end if;
  end loop;
  if not p_step ? 'txn' then return null; end if;
  select * into v_meta from meta where id = 1;
  v_reply := apply_txn(p_step->'txn', v_meta, ${storeLimits.rangeReplyBytesMax});
  if v_reply ? 'refused' then return v_reply; end if;
  if v_reply->'succeeded' = 'false' then return '{"refused":"compare"}'; end if;
  if (v_reply->>'revision')::bigint > v_meta.revision then
    update meta set revision = revision + 1 where id = 1;
    perform ${(marks) => marks.notify}('althing_' || current_schema(), '');
  end if;
  return null;
end $$;

-- Runs each command of each step. claims has [queue index, queue number, token] for each claim that got jobs.
create function apply_steps(
  inout queues job_queues[], p_names text[], p_steps jsonb, p_now bigint, out reply text, out claimed text, out claims bigint[]
) language plpgsql as $$
declare
  v_step jsonb;
  v_command jsonb;
  v_type text;
  v_at int;
  v_refusal text;
  v_replies text[];
  v_steps text[] := '{}';
  v_done job_outcome;
  v_claim record;
  q job_queues;
begin${directStart}
  for s in 0 .. jsonb_array_length(p_steps) - 1 loop
    v_step := p_steps->s;
    v_refusal := case when v_step ?| '{unless,isAtomic}' then admit_step(v_step, queues, p_now) end;
    if v_refusal is not null then v_steps := array_append(v_steps, v_refusal); continue; end if;
    v_replies := '{}';
    for c in 0 .. jsonb_array_length(v_step->'commands') - 1 loop
      v_command := v_step #> array['commands', c::text];
      v_type := v_command->>'type';
      v_at := v_command->>'queue';
      q := queues[v_at];
      if q.name is null or q.dropped_ms is not null then
        if v_type not in ('add', 'configure', 'emit') then v_replies := array_append(v_replies, 'null'); continue; end if;
        v_done.q := create_queue(p_names[v_at]);
        if q.number = (v_done.q).number then q.dropped_ms := null; else q := v_done.q; end if;
      end if;
      if v_type = 'claim' then
        v_claim := claim_jobs(q, v_command, p_now);
        v_done := (v_claim.q, v_claim.reply);
        if v_claim.claimed is not null then
          claimed := concat_ws(',', claimed, concat(to_json(q.name || '/' || (v_done.q).token), ':', v_claim.claimed));
          claims := claims || array[[v_at, q.number, (v_done.q).token]];
        end if;
      elsif v_type = 'removed' then v_done := remove_held(q, v_command->'changes', p_now);
      elsif v_type = 'completed' then v_done := complete_held(q, v_command->'changes', p_now);
      elsif v_type = 'change' then v_done := change_jobs(q, v_command->'changes', p_now);
      elsif v_type = 'add' then v_done := add_jobs(q, v_command->'jobs', v_command->'reserved', p_now);
      elsif v_type = 'trim' then v_done := trim_jobs(q, v_command, p_now);
      elsif v_type = 'configure' then v_done := (configure_queue(q, v_command, p_now), 'null');
      elsif v_type = 'drop' then v_done := (drop_queue(q, p_now), 'null');
      else v_done := (record_events(q, array['/0/0/0/' || (v_command->>'event')]), 'null');
      end if;
      queues[v_at] := v_done.q;
      v_replies := array_append(v_replies, v_done.reply);
    end loop;
    v_steps := array_append(v_steps, '[' || array_to_string(v_replies, ',') || ']');
  end loop;
  reply := array_to_string(v_steps, ',');
end $$;

-- Answers a retry with the stored reply, and the claimed jobs that are still held. seq orders those of equal version.
create function answer_again(s job_sessions, p_names text[]) returns text language sql as $$
  select concat('[[', s.reply, '],{', string_agg(concat(to_json(p_names[s.claims[i][1]] || '/' || s.claims[i][3]), ':[', (
    select string_agg(${jobJson}, ',' order by j.version, j.seq) from jobs j
    where j.line = line_of(s.claims[i][2], ${is.active}) and j.delivery = s.claims[i][3]), ']'), ','), '}]')
  from generate_subscripts(s.claims, 1) i
$$;

-- Locks the queues, runs the steps, and stores the reply in the client's session. Returns [replies, claimed jobs], or
-- null while jobs from users' transactions remain to be taken in. p_is_in_doubt: an earlier send got no answer.
create function apply_call(p_client uuid, p_sequence bigint, p_is_in_doubt boolean, p_has_txn boolean, p_names text[], p_steps jsonb)
returns text language plpgsql ${entrySettings} as $$
declare
  v_before job_queues[] := '{}';
  v_found record;
  v_session job_sessions;
  v_done record;
  v_now bigint;
  v_must_record boolean := p_is_in_doubt or p_has_txn;
  q job_queues;
begin
  if current_setting('transaction_isolation') <> 'read committed' then
    raise invalid_transaction_state using message = 'althing needs the isolation level read committed';
  end if;
  if p_has_txn then perform from meta where id = 1 for update; end if;
  for i in 1 .. cardinality(p_names) loop
    perform pg_advisory_xact_lock(queue_lock(p_names[i]));
    select k as q, exists (select ${stagedIn('p_names[i]', 'coalesce(k.staged_from, 0)')}) as has_staged into v_found
    from (select) one left join queue_row(p_names[i]) k on true;
    q := v_found.q;
    if v_found.has_staged then
      if not take_staged(p_names[i]) then return null; end if;
      update job_queues set writer = p_client, writer_sequence = p_sequence where name = p_names[i] and era >= coalesce(q.era, 0) returning * into q;
      v_must_record := true;
    end if;
    v_before[i] := q;
  end loop;
  if p_is_in_doubt then
    select * into v_session from session_row(p_client);
    if v_session.sequence = p_sequence then return answer_again(v_session, p_names); end if;
  end if;
  v_now := now_ms();
  v_done := apply_steps(v_before, p_names, p_steps, v_now);
  for i in 1 .. cardinality(p_names) loop
    q := v_done.queues[i];
    -- *= compares whole rows, so this skips unchanged queues.
    continue when q.name is null or q *= v_before[i];
    q.writer := p_client;
    q.writer_sequence := p_sequence;
    v_must_record := save_queue(q, v_before[i], v_now);
  end loop;
  if v_must_record then
    update job_sessions set ${nextSequence}, used_ms = v_now, reply = v_done.reply, claims = v_done.claims
    where ${isSession('p_client')} and sequence < p_sequence;
    if not found then
      -- A new client gets a session, and those unused for a day go. A late copy of an earlier call fails here.
      insert into job_sessions values (p_client, p_sequence, 0, v_now, v_done.reply, v_done.claims);
      if (select era > 0 from session_row(p_client)) then raise unique_violation; end if;
      delete from job_sessions where ctid = any(array(select ctid from job_sessions where used_ms < v_now - 86400000 for update skip locked));
    end if;
    -- Commit without waiting for the disk. With a txn, run_jobs decides that.
    if not p_has_txn then perform set_config('synchronous_commit', 'off', true); end if;
  end if;
  return concat('[[', v_done.reply, '],{', v_done.claimed, '}]');
end $$;

create function commit_durably() returns boolean language sql as $$
  select case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'on', true) = 'on' else true end
$$;

-- Once the calling transaction has committed, all that it saw of the queue is durable.
create function await_writer(p_name text) returns void language plpgsql ${entrySettings} as $$
declare q record;
begin
  select writer, writer_sequence into q from queue_row(p_name);
  update job_sessions set synced = q.writer_sequence where ${isSession('q.writer')} and synced < q.writer_sequence;
  if found then perform commit_durably(), ${(marks) => marks.markStore}; end if;
end $$;

-- Every flush of a queue moves the store's mark: a worker that gets a job must see the keys that were written with it.
create function mark_synced(p_client uuid, p_sequence bigint) returns boolean language plpgsql set search_path from current ${byIndex} as $$
begin
  update job_sessions set synced = greatest(synced, p_sequence) where ${isSession('p_client')};
  return ${(marks) => marks.markStore};
end $$;
`

/** The entry point. A procedure that commits cannot set its `search_path`, so it names the schema. */
export const runJobs = (schema: string, marks: Marks): string => `
create procedure run_jobs(p_client uuid, p_sequence bigint, p_is_in_doubt boolean, p_has_txn boolean, p_names text[], p_steps jsonb, inout answer text)
language plpgsql as $$
declare
  v_from bigint;
  v_to bigint;
  v_is_durable boolean := ${schema}.commit_durably();
begin
  if pg_is_in_recovery() or current_setting('transaction_read_only') = 'on' then raise read_only_sql_transaction; end if;
  if p_has_txn then v_from := ${marks.beginWrite}; end if;
  answer := ${schema}.apply_call(p_client, p_sequence, p_is_in_doubt, p_has_txn, p_names, p_steps);
  if p_has_txn and answer is not null then v_to := ${marks.endWrite}; end if;
  if current_setting('synchronous_commit') = 'off' or p_is_in_doubt and answer is not null then
    commit;
    if v_to > v_from and ${marks.announce('v_from', 'v_to')} then commit; end if;
    v_is_durable := ${schema}.commit_durably();
    v_is_durable := ${schema}.mark_synced(p_client, p_sequence);
  elsif pg_current_xact_id_if_assigned() is null then
    for i in 1 .. cardinality(p_names) loop
      commit;
      perform ${schema}.await_writer(p_names[i]);
      -- Only the statement's last commit may wait for the standby. Its flush covers the other queues too.
      continue when pg_current_xact_id_if_assigned() is null or i = cardinality(p_names);
      perform ${marks.markNewest};
      exit;
    end loop;
  end if;
end $$;
`
