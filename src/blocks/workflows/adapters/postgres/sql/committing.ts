// The SQL functions that commit runs to the tables of `tables.ts`. `commit_runs` is the entry point. For each commit of
// a batch, it checks the conditions, writes store keys, applies the changes, and adds jobs.
// Parameters start with `p_`, and variables with `v_`. `c` is the current item of the JSON argument, and `r` a run's
// row. A "topic" names a run or receipt for its advisory lock and its watches. `other` is a signal's or receipt's id.
import { storeLimits } from '../../../../../core/contracts/store.ts'
import type { Place } from '../../../../../engines/postgres/place.ts'
import { commitDurably, entrySettings, nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'
import { topicOf } from './reading.ts'
import { lastOpenState, signalKinds as kind } from './tables.ts'

const maxSwept = 200
const maxLateSignals = 1_000

const ownRow = 'name = c.name and id = c.id'

/** Signals may wait for a run before it starts. Its count of signals goes on from theirs. */
const lastQueuedSignal = (isOfRun: string): string =>
  `coalesce((select seq from run_signals where ${isOfRun} and kind = ${kind.queued} and seq > 0 order by seq desc limit 1), 0)`

const putSteps = (steps: string): string => `
      insert into run_steps select v_run, (s->0)::int, s->>1, s->>2 from jsonb_array_elements(${steps}) s
        on conflict (run, n) do update set step = excluded.step, result = excluded.result;`

/** Takes the store's lock, and loads its revision into `v_meta`. This lock comes before those of queues and runs. */
export const lockStore = ({ schema }: Place): string => `
    perform pg_advisory_xact_lock(hashtextextended('${schema}_write', 0));
    select * into v_meta from meta where id = 1 for update;`

/** Checks a commit's conditions (`Condition` in `table-commit.ts`). A null field is not checked. */
const conditions = `
create function run_conditions_hold(p_conditions jsonb) returns boolean language plpgsql as $$
declare c record; r record;
begin
  for c in select * from jsonb_to_recordset(p_conditions) given(
    name text, id text, stamp bigint, run uuid, owner bigint, "isOpen" boolean, "isNotEnded" boolean, "isNotCancelled" boolean,
    "lastSignal" bigint, "noSignal" text, kind int, "noReceipt" text, compare jsonb
  ) loop
    if c.name is null then
      if c."noReceipt" is not null and run_receipt(false, c."noReceipt") is not null then return false; end if;
      if c.compare is not null and not compares_hold(c.compare) then return false; end if;
    elsif c."noSignal" is not null then
      if exists (select from run_signals where ${ownRow} and kind = c.kind and signal_id = c."noSignal") then return false; end if;
    else
      select stamp, run, owner, coalesce(state <= ${lastOpenState}, false) as is_open, cancel, last_signal into r from runs where ${ownRow};
      if c.stamp is not null and c.stamp is distinct from r.stamp or c.run is not null and c.run is distinct from r.run
        or c.owner is not null and c.owner is distinct from r.owner or c."isOpen" <> coalesce(r.is_open, false)
        or c."isNotEnded" and not r.is_open or c."isNotCancelled" and r.cancel is not null
        or c."lastSignal" <> coalesce(r.last_signal, 0) then return false;
      end if;
    end if;
  end loop;
  return true;
end $$;`

/** Applies the changes that `table-commit.ts` builds. `put` stores a new run, and `save` updates one. */
const changes = `
-- Deletes all that belongs to this one run, except its row. The inbox belongs to its name and id.
create function clear_run(r runs) returns void language plpgsql as $$
begin
  delete from run_steps where run = r.run;
  delete from run_signals where name = r.name and id = r.id and kind >= ${kind.kept};
  if r.tags is not null then
    delete from run_tags where tag = any(r.tags) and started_ms = r.started_ms and name = r.name and id = r.id;
  end if;
end $$;

create function put_run_signal(p_name text, p_id text, p_kind int, p_signal_id text, p_body text) returns void language plpgsql as $$
declare v_seq bigint;
begin
  if p_kind <= ${kind.named} then
    update runs set last_signal = last_signal + 1 where name = p_name and id = p_id returning last_signal into v_seq;
  end if;
  if v_seq is null then
    v_seq := 1 + coalesce((select seq from run_signals where name = p_name and id = p_id and kind = p_kind and seq > 0 order by seq desc limit 1), 0);
    if p_kind = ${kind.late} and v_seq > ${maxLateSignals} then return; end if;
  end if;
  insert into run_signals values (p_name, p_id, p_kind, p_signal_id, v_seq, p_body)
    on conflict (name, id, kind, signal_id) do update set body = excluded.body;
end $$;

create function change_runs(p_changes jsonb) returns void language plpgsql as $$
declare c record; r runs; v_run uuid; v_last bigint;
begin
  for c in select * from jsonb_to_recordset(p_changes) given(
    "do" text, name text, id text, run uuid, state smallint, "startedMs" bigint, "untilMs" bigint, owner bigint, key text,
    "parentName" text, "parentId" text, tags text[], cancel text, input text, result text, head text, pending text, bytes int, stamp bigint,
    steps jsonb, releases boolean, kind int, other text, body text
  ) loop
    case c."do"
    when 'save' then
      update runs set state = c.state, expires_ms = c."untilMs", result = c.result, head = coalesce(c.head, head), pending = c.pending,
        bytes = c.bytes, stamp = c.stamp, owner = case when c.releases is null then owner end, cancel = case when c."untilMs" is null then cancel end
      where ${ownRow} returning run into v_run;
    when 'put' then
      delete from runs where ${ownRow} returning * into r;
      if found then perform clear_run(r); end if;
      v_run := case when r.state <= ${lastOpenState} then r.run else c.run end;
      v_last := coalesce(r.last_signal, ${lastQueuedSignal(ownRow)});
      insert into runs values (c.name, c.id, v_run, c.state, c."startedMs", c."untilMs", case when c.releases is null then coalesce(c.owner, r.owner) end,
        v_last, c.key, c."parentName", c."parentId", c.tags, c.cancel, c.input, c.result, c.head, c.pending, c.bytes, c.stamp);
      if c.tags is not null then insert into run_tags select unnest(c.tags), c."startedMs", c.name, c.id; end if;
    when 'send' then perform put_run_signal(c.name, c.id, c.kind, c.other, c.body);
    when 'take' then delete from run_signals where ${ownRow} and kind = ${kind.queued} and signal_id = c.other;
    when 'clear' then delete from run_signals where ${ownRow} and kind between c.kind and ${kind.named};
    when 'cancel' then update runs set cancel = c.cancel where ${ownRow};
    when 'release' then update runs set owner = null where ${ownRow};
    when 'erase' then
      delete from runs where ${ownRow} returning * into r;
      if found then perform clear_run(r); end if;
    when 'receipt', 'reply' then
      insert into run_receipts values (c."do" = 'reply', c.other, c."untilMs", c.body)
        on conflict (is_reply, id) do update set until_ms = excluded.until_ms, body = excluded.body;
    when 'erase-reply' then delete from run_receipts where is_reply and id = c.other;
    end case;
    if c.steps is not null and v_run is not null then${putSteps('c.steps')}
    end if;
  end loop;
end $$;`

/** Reads a field of the commit's only change, or of its only condition. */
const change = (field: string, type = 'text'): string => `(v_change->>'${field}')::${type}`
const expected = (field: string, type: string): string => `(v_expect->>'${field}')::${type}`

/**
 * The shortcut for most commits, which only start or save one run. Starting a statement costs PostgreSQL more than
 * writing a row, so the write itself checks the condition. `v_run` stays null unless the commit was applied.
 */
const ownRowOnly = `
    v_run := null;
    v_change := v_commit#>'{changes,0}';
    v_expect := v_commit#>'{expect,0}';
    if v_commit#>'{changes,1}' is null and v_commit#>'{expect,1}' is null and not v_commit ? 'txn' and v_reply <> '"use-queue"'
      and v_change->'name' = v_expect->'name' and v_change->'id' = v_expect->'id' then
      if v_change->>'do' = 'save' and v_expect - '{name,id,stamp,owner,isNotCancelled,lastSignal}'::text[] = '{}' then
        update runs set state = ${change('state', 'smallint')}, expires_ms = ${change('untilMs', 'bigint')}, result = ${change('result')},
          head = coalesce(${change('head')}, head), pending = ${change('pending')}, bytes = ${change('bytes', 'int')}, stamp = ${change('stamp', 'bigint')},
          owner = case when not v_change ? 'releases' then owner end, cancel = case when not v_change ? 'untilMs' then cancel end
        where name = ${change('name')} and id = ${change('id')} and stamp = ${expected('stamp', 'bigint')}
          and (not v_expect ? 'owner' or owner + 0 = ${expected('owner', 'bigint')}) and (cancel is null or not v_expect ? 'isNotCancelled')
          and last_signal = coalesce(${expected('lastSignal', 'bigint')}, last_signal)
        returning run into v_run;
      elsif v_expect - '{name,id}'::text[] = '{"isOpen":false,"isNotEnded":true}' and v_change->>'do' = 'put'
        and not v_change ?| '{tags,releases,untilMs,cancel,result}' then
        insert into runs (name, id, run, state, started_ms, owner, last_signal, key, parent_name, parent_id, input, head, pending, bytes, stamp)
        values (${change('name')}, ${change('id')}, ${change('run', 'uuid')}, ${change('state', 'smallint')}, ${change('startedMs', 'bigint')},
          ${change('owner', 'bigint')}, ${lastQueuedSignal(`name = ${change('name')} and id = ${change('id')}`)}, ${change('key')}, ${change('parentName')},
          ${change('parentId')}, ${change('input')}, ${change('head')}, ${change('pending')}, ${change('bytes', 'int')}, ${change('stamp', 'bigint')})
        on conflict do nothing returning run into v_run;
      end if;
    end if;`

/**
 * The body of the loop in `commit_runs`. `queue` is set for a "held" start, which runs in its starter's process
 * without a job. `nudge` is a job that is added only if a signal or cancellation has come while the run was held.
 */
const oneCommit = `
    v_reply := 'true';
    if v_commit ? 'queue' then
      select token, is_paused into q from queue_row(v_commit->>'queue');
      v_reply := case when q.is_paused is false then to_jsonb(q.token) else '"use-queue"' end;
    end if;${ownRowOnly}
    if v_run is not null then
      if v_change ? 'steps' then ${putSteps(`v_change->'steps'`)} end if;
    else
      if v_commit ? 'expect' and not run_conditions_hold(v_commit->'expect') then v_reply := 'false'; end if;
      if v_commit ? 'txn' and v_reply not in ('false', '"use-queue"') then
        v_request := apply_txn(v_commit->'txn', v_meta, ${storeLimits.rangeReplyBytesMax});
        v_meta.revision := coalesce((v_request->>'revision')::bigint, v_meta.revision);
        v_reply := case when v_request ? 'refused' then v_request when v_request->'succeeded' = 'true' then v_reply else 'false' end;
      end if;
    end if;
    v_replies := v_replies || v_reply;
    continue when v_reply <> 'true' and jsonb_typeof(v_reply) <> 'number';
    if v_run is null then perform change_runs(v_commit->'changes'); end if;
    v_topics := v_topics || (v_commit->'topics');
    continue when not v_commit ?| '{jobs,nudge}';
    v_jobs := coalesce(v_commit->'jobs', '[]');
    -- The jobs that came while the run was held have found nothing to do.
    if v_commit ? 'nudge' then
      perform from runs r where name = v_commit#>>'{nudge,name}' and id = v_commit#>>'{nudge,id}'
        and (cancel is not null or last_signal > 0 and exists (select from run_signals s where s.name = r.name and s.id = r.id and kind <= ${kind.named}));
      if found then v_jobs := v_jobs || (v_commit#>'{nudge,jobs}'); end if;
    end if;
    for i in 0 .. jsonb_array_length(v_jobs) - 1 loop
      v_request := v_jobs->i;
      perform stage_jobs(v_request);
      if v_request->>'queue' <> all(v_queues) then v_queues := v_queues || (v_request->>'queue'); end if;
    end loop;`

/** Takes the locks of a batch's runs and of its client, in one order. */
const lockRuns = (place: Place): string => `
  -- The client's own lock makes a repeat wait for the first try.
  if v_topic is not null then
    -- An assignment starts no statement, as perform would.
    v_locked := pg_advisory_xact_lock(least(v_topic, uuid_hash_extended(p_client, 0)));
    v_locked := pg_advisory_xact_lock(greatest(v_topic, uuid_hash_extended(p_client, 0)));
  else
    perform pg_advisory_xact_lock(topic) from (
      select ${topicOf(place, '(t->>0)')} as topic from jsonb_path_query(p_commits, 'strict $[*].topics[*]') t
      union select uuid_hash_extended(p_client, 0) order by 1) topics;
  end if;`

/**
 * `commit_runs` applies a batch in one synchronous transaction, which is visible only once it is durable, on a
 * synchronous standby too. It locks only its own runs, unless it writes keys. It sends no `NOTIFY`, which would hold
 * a server-wide lock during that wait. Instead it returns what the client must pass to `announce_runs`.
 */
const batches = (place: Place): string => `
create function commit_runs(p_client uuid, p_sequence bigint, p_retired uuid, p_held_keys jsonb, p_commits jsonb) returns text
language plpgsql ${entrySettings} as $$
declare
  v_meta meta;
  v_before bigint;
  v_session run_sessions;
  v_replies jsonb := '[]';
  v_queues text[] := '{}';
  v_heard json;
  v_topics jsonb := '[]';
  v_reply jsonb;
  v_request jsonb;
  v_commit jsonb;
  v_change jsonb;
  v_expect jsonb;
  v_jobs jsonb;
  v_run uuid;
  v_locked text;
  -- Set if the batch is one commit with one topic.
  v_topic bigint := case when p_commits->1 is null and p_commits#>'{0,topics,1}' is null then ${topicOf(place, `(p_commits#>>'{0,topics,0,0}')`)} end;
  q record;
begin
  if current_setting('transaction_isolation') <> 'read committed' then
    raise invalid_transaction_state using message = 'althing needs the isolation level read committed';
  end if;
  ${commitDurably}
  if p_held_keys is not null then${lockStore(place)}
    v_before := v_meta.revision;
    if p_held_keys <> '[]' then perform hold_queues(p_held_keys); end if;
  end if;${lockRuns(place)}
  select * into v_session from run_sessions where client = p_client;
  if v_session.sequence = p_sequence then return v_session.reply; end if;
  if v_session.sequence > p_sequence then
    raise object_not_in_prerequisite_state using message = format('batch %s of a client came after its batch %s', p_sequence, v_session.sequence);
  end if;
  for v_index in 0 .. jsonb_array_length(p_commits) - 1 loop
    v_commit := p_commits->v_index;${oneCommit}
  end loop;
  if v_topic is null or exists (select from run_watches where topic = v_topic) then
    with told as (
      delete from run_watches w using jsonb_array_elements(v_topics) t
      where w.topic = ${topicOf(place, '(t->>0)')} and w.events & (t->1)::smallint > 0 returning w.channel, w.ticket
    ) select json_agg(json_build_array(channel, ticket)) into v_heard from told;
  end if;
  if v_meta.revision > v_before then
    update meta set revision = v_meta.revision where id = 1;
    perform notify_unless_late('${place.channel}', '');
  end if;
  v_session.reply := json_build_array(v_replies, v_queues, v_heard);
  if v_session.client is not null then
    update run_sessions set sequence = p_sequence, reply = v_session.reply where client = p_client;
  else
    insert into run_sessions values (p_client, ${nowMs}, p_sequence, v_session.reply);
    delete from run_sessions where client = p_retired;
  end if;
  return v_session.reply;
end $$;`

/** `announce_runs` sends the notifications of a committed batch. `sweep_runs` deletes a batch of expired rows. */
const upkeep = (place: Place): string => `
create function announce_runs(p_queues text[], p_channels text[], p_tickets text[]) returns void language plpgsql ${entrySettings} as $$
begin
  perform set_config('synchronous_commit', 'off', true), pg_notify(channel, tickets) from unnest(p_channels, p_tickets) told(channel, tickets);
  if p_queues <> '{}' then
    perform announce_staged(jsonb_agg(jsonb_build_object('writer', '3', 'queue', name))) from unnest(p_queues) name;
  end if;
end $$;

-- Returns whether more may be due. It waits for no lock.
create function sweep_runs(p_now bigint) returns boolean language plpgsql ${entrySettings} as $$
declare v_runs int := 0; v_receipts int; c record; r runs;
begin
  for c in select name, id from runs where expires_ms < p_now order by expires_ms limit ${maxSwept} loop
    continue when not pg_try_advisory_xact_lock(${topicOf(place, `c.name || E'\\n' || c.id`)});
    -- The sum keeps the plan off the index of expiries.
    delete from runs where ${ownRow} and expires_ms + 0 < p_now returning * into r;
    if found then perform clear_run(r); v_runs := v_runs + 1; end if;
  end loop;
  delete from run_receipts where ctid = any(array(select ctid from run_receipts where until_ms < p_now limit ${maxSwept} for update skip locked));
  get diagnostics v_receipts = row_count;
  if greatest(v_runs, v_receipts) * 2 > ${maxSwept} then return true; end if;
  delete from run_watches where ctid = any(array(select ctid from run_watches where until_ms < ${nowMs} for update skip locked));
  delete from run_sessions where ctid = any(array(select ctid from run_sessions where used_ms < ${nowMs} - 86400000 for update skip locked));
  return false;
end $$;`

export const committing = (place: Place): string => conditions + changes + batches(place) + upkeep(place)
