import { commitDurably, entrySettings, nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'
import { lateWrite } from '../../../../../engines/postgres/sql/flush-marks.ts'
import { maxOpenTransactions, maxProducers } from '../../../model/partition-model.ts'
import { newestPartition } from './late-appends.ts'

// The SQL functions that create topics and append to them, by the rules of `model/partition-model.ts`. A function
// returns null for a missing partition, and `[code, message]` for a refusal. Parameters begin with `p_`.
//
// `p` is a row of `log_partitions`. It ends at the offset `high`, and readers stop at `stable`. Its `open` maps each
// producer with an open transaction to `[transaction, first offset]`. `r` is a row of `log_producers`: a producer's
// last append (`epoch`, `sequence`, and its offset `low`), and its last `ended` transaction. A staged batch comes from
// a user's SQL transaction, and has no offsets yet. A "late" write releases its locks before it is synced.
export const appending = `
-- Returns the number of partitions that the topic has.
create function log_create(p_settings jsonb) returns int language plpgsql ${entrySettings} as $$
declare
  v_name text := p_settings->>'name';
begin
  ${commitDurably}
  insert into log_topics as t values (v_name, p_settings)
    on conflict (name) do update set settings = p_settings where t.settings->'partitions' = p_settings->'partitions';
  if found and not exists (select from log_partitions where topic = v_name) then
    insert into log_partitions (topic, number) select v_name, generate_series(0, (p_settings->'partitions')::int - 1);
  end if;
  return (select settings->'partitions' from log_topics where name = v_name)::int;
end $$;

-- Locks a partition, and gives offsets to its committed staged batches. Those still uncommitted get later ones, so no reader skips them.
create function log_hold(p_topic text, p_number bigint) returns log_partitions language plpgsql as $$
declare
  p log_partitions;
begin
  ${commitDurably}
  select * into p from log_partitions where ${newestPartition('topic = p_topic and number = p_number')} for no key update;
  if not exists (select from log_staged s where s.topic = p.topic and s.number = p.number) then return p; end if;
  -- Staged batches are already acknowledged, and must not vanish behind the flush mark. So this write is not late.
  perform set_config(${lateWrite}, '', true);
  p.time_ms := greatest(p.time_ms, ${nowMs});
  with taken as (delete from log_staged s where s.topic = p.topic and s.number = p.number returning *), added as (
    insert into log_batches select p.id, p.high + sum(count) over w, p.high + sum(count) over w - count, p.time_ms, null, data
    from taken window w as (order by seq) returning high, octet_length(data) as size
  )
  update log_partitions set high = a.top, stable = case when open = '{}' then a.top else stable end, time_ms = p.time_ms,
    bytes = bytes + a.size, dirty_bytes = dirty_bytes + a.size
  from (select max(high) as top, sum(size) as size from added) a where ${newestPartition('id = p.id')} returning log_partitions.* into p;
  return p;
end $$;

-- Stores a batch at the end of a partition that the caller holds.
create function log_add(p log_partitions, p_count int, p_data bytea, p_time_ms bigint, p_opened bigint) returns void language plpgsql as $$
begin
  p.time_ms := greatest(p.time_ms, coalesce(p_time_ms, ${nowMs}));
  insert into log_batches values (p.id, p.high + p_count, p.high, p.time_ms, p_opened, p_data);
  update log_partitions set high = p.high + p_count, stable = case when p.open = '{}' then p.high + p_count else stable end, open = p.open,
    time_ms = p.time_ms, bytes = bytes + octet_length(p_data), dirty_bytes = dirty_bytes + octet_length(p_data) where ${newestPartition('id = p.id')};
end $$;

-- Finds or adds a producer. The least recently used ones are forgotten, a thousand at a time.
create function log_producer(p log_partitions, p_id text) returns log_producers language plpgsql as $$
declare
  r log_producers;
begin
  select * into r from log_producers where part = p.id and id = p_id order by low desc limit 1;
  if found then return r; end if;
  if p.producers >= ${maxProducers + 1000} then
    delete from log_producers where part = p.id and id = any(array(
      select id from log_producers where part = p.id and not p.open ? id order by used_ms limit 1000));
    p.producers := p.producers - 1000;
  end if;
  update log_partitions set producers = p.producers + 1 where id = p.id;
  insert into log_producers values (p.id, p_id, 0, -1, 0, 0, ${nowMs}) returning * into r;
  return r;
end $$;

-- Returns the offset of the first record.
create function log_append(
  p_topic text, p_number bigint, p_count int, p_data bytea, p_has_keys boolean,
  p_producer text, p_epoch bigint, p_sequence bigint, p_transaction bigint, p_offset bigint, p_time_ms bigint
) returns jsonb language plpgsql ${entrySettings} as $$
declare
  p log_partitions := log_hold(p_topic, p_number);
  r log_producers;
  v_open bigint := (p.open->p_producer->0)::bigint;
begin
  if p.id is null then return null; end if;
  if not p_has_keys then
    perform from log_topics where name = p_topic and settings ? 'compact';
    if found then return '["invalid-argument", "every record of a compacted topic needs a key"]'; end if;
  end if;
  if p_producer is not null then
    r := log_producer(p, p_producer);
    if (p_epoch, p_sequence) = (r.epoch, r.sequence) then return to_jsonb(r.low); end if;
    if (p_epoch, p_sequence) < (r.epoch, r.sequence) then
      return jsonb_build_array('stale-token',
        format('append %s of epoch %s is superseded by append %s of epoch %s', p_sequence, p_epoch, r.sequence, r.epoch));
    elsif p_transaction <= r.ended then
      return jsonb_build_array('stale-token', format('transaction %s has ended', p_transaction));
    elsif v_open <> coalesce(p_transaction, 0) then
      return jsonb_build_array('conflict', format('transaction %s is still open', v_open));
    end if;
  end if;
  if p_offset < p.high then
    return jsonb_build_array('conflict', format('offset %s is taken: the partition ends at %s', p_offset, p.high));
  end if;
  p.high := coalesce(p_offset, p.high);
  if p_transaction is not null and v_open is null then
    if (select count(*) from jsonb_object_keys(p.open)) >= ${maxOpenTransactions} then
      return '["overloaded", "the partition is at its limit of ${maxOpenTransactions} open transactions"]';
    end if;
    p.open := p.open || jsonb_build_object(p_producer, array[p_transaction, p.high]);
  end if;
  perform log_add(p, p_count, p_data, p_time_ms, (p.open->p_producer->1)::bigint);
  update log_producers set epoch = p_epoch, sequence = p_sequence, low = p.high, used_ms = ${nowMs} where part = p.id and id = p_producer and low = r.low;
  return to_jsonb(p.high);
end $$;

create function log_mark(p_topic text, p_number bigint, p_producer text, p_transaction bigint, p_aborts boolean)
returns boolean language plpgsql ${entrySettings} as $$
declare
  p log_partitions := log_hold(p_topic, p_number);
  v_opened bigint := (p.open->p_producer->1)::bigint;
begin
  if p.id is null then return null; end if;
  perform log_producer(p, p_producer);
  update log_producers set ended = greatest(ended, p_transaction), used_ms = ${nowMs} where part = p.id and id = p_producer;
  if (p.open->p_producer->0)::bigint = p_transaction then
    with gone as (
      delete from log_batches where p_aborts and part = p.id and high > v_opened and opened = v_opened returning octet_length(data) as size
    )
    update log_partitions set open = open - p_producer, bytes = bytes - (select coalesce(sum(size), 0) from gone),
      stable = least(high, (select min((value->1)::bigint) from jsonb_each(open - p_producer))) where ${newestPartition('id = p.id')};
  end if;
  return true;
end $$;
`
