// The fast path for a call that only adds one job, as a web request does. PL/pgSQL sets up each expression again in
// every transaction, so this uses few statements, and calls no function unless a worker must be notified.
// One statement updates the queue's row, inserts the job and its event, and stores the reply in the client's session.
// If the queue is not simple or the id is taken, it matches no row, and the empty answer makes the client use
// `run_jobs`.
import { commitDurably, entrySettings, nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'
import { byIndexHere } from '../../../../../engines/postgres/sql/flush-marks.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { eventBytesCleared, eventBytesKept } from './bookkeeping.ts'
import { isSession, nextSequence, nextWrite, sequenceEra, stagedIn } from './hot-rows.ts'
import { notifyAll } from './offers.ts'
import { is } from './tables.ts'

const waiting = `counts[${is.waiting}]`
/** SQL for whether the new job heads the waiting ones: there are none, or all have a negative priority. */
const isFirst = `${waiting} = 0 or head_rank[${is.waiting}] > 0`
const byIndex = `${byIndexHere}, set_config('plan_cache_mode', 'force_generic_plan', true)`

export const singleAdd = (schema: string, marks: Marks): string => `
  create function announce_add(p_name text) returns void language plpgsql ${entrySettings} as $$
  declare q job_queues := (select k from queue_row(p_name) k);
  begin
    ${notifyAll}
    if q.idle <> '{}' then update job_queues set idle = (offer_work(q)).idle where name = p_name and era = q.era; end if;
  end $$;

  create procedure add_job(p_client uuid, p_sequence bigint, p_name text, p_id text, p_body text, p_unless_from bytea, p_unless_end bytea, inout answer text)
  language plpgsql as $$
  declare
    v_lock bigint := hashtextextended('${schema.slice(1, -1)}/' || p_name, 0);
    v_events text := to_json(array[p_id || '/${is.none}/${is.waiting}/0']);
    -- Alone: no other client writes the queue, so it may stay locked during the sync. Heard: a worker must be notified.
    v_is_alone boolean := pg_try_advisory_xact_lock(v_lock);
    -- v_void only serves to evaluate expressions, which is cheaper than "perform".
    v_void text := concat(${byIndex}, pg_advisory_xact_lock(v_lock));
    v_is_heard boolean;
    v_is_ahead boolean;
  begin
    if current_setting('transaction_read_only') = 'off' and current_setting('transaction_isolation') = 'read committed' then
      with q as (
        update ${schema}.job_queues set tick = tick + 1, added = added + 1, ${waiting} = ${waiting} + 1,
          head_rank[${is.waiting}] = case when ${isFirst} then 0 else head_rank[${is.waiting}] end,
          head_seq[${is.waiting}] = case when ${isFirst} then tick + 1 else head_seq[${is.waiting}] end,
          events_end = events_end + octet_length(v_events) + 64, work_notices = work_notices + (${waiting} = 0)::int,
          writer = p_client, writer_sequence = p_sequence, ${nextWrite}
        from (select ctid, writer, events_end from ${schema}.job_queues where name = p_name order by era desc limit 1) was(address, last_writer, start)
        where ctid = address and dropped_ms is null and limits = '{}' and counts[${is.keyed}] = 0 and start - events_from < ${eventBytesKept + eventBytesCleared}
          and not exists (select ${stagedIn('p_name', 'staged_from', `${schema}.`)})
          and not exists (select from ${schema}.keys where key >= p_unless_from and key < p_unless_end)
        returning number, tick, start, v_is_alone and last_writer = p_client as is_alone,
          ${waiting} = 1 or idle <> '{}' or followed_until_ms > ${nowMs} as is_heard
      ), job as (
        insert into ${schema}.jobs select ${schema}.line_of(number, ${is.waiting}), 0, tick, tick, tick, 0, 0, 0, 0, 0, ${is.waiting}, null, false,
          number || '/' || p_id, null, '', '', p_body from q on conflict do nothing returning true
      ), event as (insert into ${schema}.job_events select number, start, v_events from q)
      update ${schema}.job_sessions set ${nextSequence}, used_ms = ${nowMs}, reply = '[[]]', claims = null,
        synced = case when is_alone and not is_heard then p_sequence else synced end
      from q, job where ${isSession('p_client', `${schema}.`)} and sequence < p_sequence
      returning synced = p_sequence, is_heard, '[[[[]]],{}]' into v_is_alone, v_is_heard, answer;
    end if;
    if not found then
      rollback;
      answer := '';
    elsif not v_is_alone then
      -- Unlock the queue by a commit that does not wait for the disk, and wait in a second transaction.
      if v_is_heard then perform ${schema}.announce_add(p_name); end if;
      v_void := set_config('synchronous_commit', 'off', true);
      commit;
      v_void := concat(${byIndex});
      update ${schema}.job_sessions set synced = greatest(synced, p_sequence) where client = p_client and era >= ${sequenceEra}
      returning ${marks.isStoreAhead} into v_is_ahead;
      if v_is_ahead then perform ${marks.markStore}; end if;
    end if;
    ${commitDurably}
  end $$;`
