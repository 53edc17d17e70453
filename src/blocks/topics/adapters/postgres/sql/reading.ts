import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { logRead, logRows } from '../../../../../engines/postgres/sql/sealing.ts'
import { usingMarks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { newestPartition } from './late-appends.ts'

// The SQL functions that read topics. They lock nothing, unless they find batches staged by users' transactions.
// `p` is a row of `log_partitions`, with the offsets [start, high), of which those before `stable` are committed.
// `log_flushed` cuts it to what is durable. A batch has the offsets [low, high), and its first byte is 1 if compressed.
export const reading = usingMarks`
create function log_state(p_topic text, p_number bigint) returns log_partitions language plpgsql ${entrySettings} as $$
declare
  p log_partitions;
begin
  select * into p from log_partitions where ${newestPartition('topic = p_topic and number = p_number')};
  if exists (select from log_staged s where s.topic = p.topic and s.number = p.number) then p := log_hold(p_topic, p_number); end if;
  return log_flushed(p);
end $$;

-- Returns the batches, and then one row with the partition's start, its high watermark and the next offset to read.
-- Stable, so that it has one snapshot: a concurrent trim cannot look like a gap.
create function log_scan(p_id bigint, p_offset bigint, p_bytes bigint) returns ${logRows} language plpgsql stable as $$
declare
  p log_partitions;
  v_next bigint;
  v_last bigint;
begin
  select * into p from log_partitions where ${newestPartition('id = p_id')} and topic is not null;
  if not found then return; end if;
  p := log_flushed(p);
  v_next := greatest(p_offset, p.stable);
  for low, high, time_ms, data in
    select b.low, b.high, b.time_ms, b.data from log_batches b
    where p_offset >= p.start and part = p_id and b.high > p_offset and b.high <= p.stable order by b.high
  loop
    -- A compressed batch is assumed to grow eightfold.
    p_bytes := p_bytes - 64 - octet_length(data) * (1 + 7 * get_byte(substr(data, 1, 1), 0));
    -- Only the first batch may exceed the limit.
    if p_bytes < 0 and v_last is not null then v_next := v_last; exit; end if;
    return next;
    if p_bytes <= 0 then v_next := high; exit; end if;
    v_last := high;
  end loop;
  return query select p.start, p.high, null::bigint, null::bytea, v_next;
end $$;

if to_regproc('sealed_log') is null then ${logRead()}
end if;

-- Times never fall within a partition, so a binary search needs no index of its own.
create function log_offset_at(p_topic text, p_number bigint, p_time_ms bigint) returns bigint language plpgsql ${entrySettings} as $$
declare
  p log_partitions := log_state(p_topic, p_number);
  v_from bigint := p.start;
  v_to bigint := p.high;
  v_found bigint := p.high;
  b record;
begin
  while v_from < v_to loop
    select low, high, time_ms into b from log_batches where part = p.id and high > (v_from + v_to) / 2 order by high limit 1;
    if b.time_ms < p_time_ms then v_from := b.high; else v_to := (v_from + v_to) / 2; v_found := least(v_found, b.low); end if;
  end loop;
  return greatest(v_found, p.start);
end $$;

-- The indexes of the waiting reads that would now get another answer.
create function log_poll(p_topics text[], p_numbers bigint[], p_offsets bigint[]) returns jsonb language plpgsql stable ${entrySettings} as $$
begin
  return (
    select coalesce(jsonb_agg(w.i - 1), '[]') from unnest(p_topics, p_numbers, p_offsets) with ordinality w(topic, number, at, i)
    where not exists (
      select from (select * from log_partitions n where n.topic = w.topic and n.number = w.number order by high desc limit 1) p
      where w.at between greatest(p.start, case when w.at < p.stable then least(p.stable, ${(marks) => marks.position('p.id')}) else p.stable end) and p.high
        and not exists (select from log_staged s where s.topic = p.topic and s.number = p.number)));
end $$;
`
