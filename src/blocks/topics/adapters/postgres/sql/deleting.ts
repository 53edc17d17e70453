import { commitDurably, entrySettings, nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'

// The SQL functions that trim, expire, compact and remove topics. They work in short steps, so that producers never
// wait long, and a step returns false while more remains. `p` is a row of `log_partitions`, which `log_hold` locks:
//
//     start, high     its offsets are [start, high). A batch in `log_batches` has the offsets [low, high)
//     stable          readers stop here: at the first open transaction, or else at `high`
//     clean           the last compaction got this far. It began at `cleaned_ms`, and `dirty_bytes` were added since
//     topic           null once the topic is removed

/** One step deletes about `bytes`, where each row counts as `rowBytes` more than its data. */
const step = { bytes: 8_000_000, rowBytes: 2_000 }
/** Retention takes a step once the oldest batch is overdue by `ms`, or the size exceeds the limit by `factor`. */
const backlog = { ms: 1_000, factor: 1.05 }
/** A partition that grows slowly is still compacted hourly, and an idle one daily. */
const compactAfterMs = { growing: 3_600_000, idle: 86_400_000 }

export const deleting = `
-- Deletes the oldest batches that are before an offset, before a time, or beyond a size. The caller holds the partition.
create function log_cut(p log_partitions, p_offset bigint, p_time_ms bigint, p_bytes bigint) returns boolean language plpgsql as $$
declare
  v_start bigint := p.start;
  v_budget bigint := ${step.bytes};
  b record;
begin
  for b in select high, time_ms, octet_length(data) as size from log_batches where part = p.id and high > p.start order by high loop
    exit when v_budget <= 0 or (b.high <= p_offset or b.time_ms < p_time_ms or p.bytes - b.size >= p_bytes) is not true;
    v_start := b.high;
    p.bytes := p.bytes - b.size;
    v_budget := v_budget - b.size - ${step.rowBytes};
  end loop;
  if v_budget > 0 then v_start := greatest(v_start, p_offset); end if;
  delete from log_batches where part = p.id and high > p.start and high <= v_start;
  update log_partitions set start = v_start, bytes = p.bytes where id = p.id and start < v_start;
  return v_budget > 0;
end $$;

-- Returns the high watermark if the offset is past it.
create function log_trim(p_topic text, p_number bigint, p_offset bigint) returns jsonb language plpgsql ${entrySettings} as $$
declare
  p log_partitions := log_hold(p_topic, p_number);
begin
  if p.id is null or p_offset > p.high then return to_jsonb(p.high); end if;
  return to_jsonb(log_cut(p, p_offset, null, null));
end $$;

-- Applies retention to one partition that needs it.
create function log_expire(p_topic text) returns boolean language plpgsql ${entrySettings} as $$
declare
  v_settings jsonb := (select settings from log_topics where name = p_topic);
  v_time_ms bigint := ${nowMs} - (v_settings->'retentionMs')::bigint;
  v_bytes bigint := (v_settings->'retentionBytes')::bigint;
  v_number int;
begin
  if v_settings is null then return null; end if;
  -- Only a backlog is worth a step. Otherwise a busy topic would always have one more batch to delete.
  select p.number into v_number from log_partitions p,
    lateral (select time_ms, octet_length(data) as size from log_batches where part = p.id and high > p.start order by high limit 1) b
  where p.topic = p_topic and (b.time_ms < v_time_ms - ${backlog.ms} or p.time_ms < v_time_ms or p.bytes - b.size >= v_bytes * ${backlog.factor})
  order by b.time_ms limit 1;
  if not found then return true; end if;
  perform log_cut(log_hold(p_topic, v_number), null, v_time_ms, v_bytes);
  return false;
end $$;

create function log_remove(p_topic text) returns boolean language plpgsql ${entrySettings} as $$
begin
  ${commitDurably}
  delete from log_topics where name = p_topic;
  if not found then return false; end if;
  update log_partitions set topic = null where topic = p_topic;
  delete from log_staged where topic = p_topic;
  return true;
end $$;

-- Deletes what removed topics have left behind.
create function log_purge() returns boolean language plpgsql ${entrySettings} as $$
declare
  p log_partitions;
begin
  if not has_table_privilege('log_batches', 'delete') then return true; end if;
  select * into p from log_partitions where topic is null limit 1 for update skip locked;
  if not found then
    delete from log_staged s where not exists (select from log_partitions where topic = s.topic and number = s.number);
    return true;
  end if;
  if log_cut(p, p.high, null, null) then delete from log_partitions where id = p.id; end if;
  return false;
end $$;

-- Claims a partition for compaction once half of it is new, or daily for its tombstones. The claim only avoids duplicate work.
create function log_claim(p_topic text, p_after int) returns setof log_partitions language plpgsql ${entrySettings} as $$
begin
  return query update log_partitions set cleaned_ms = greatest(cleaned_ms + 1, ${nowMs}), dirty_bytes = 0 where id = (
    select id from log_partitions where topic = p_topic and number > p_after and bytes > 0
      and (stable > clean and 2 * dirty_bytes >= bytes or cleaned_ms < ${nowMs} - case when stable > clean then ${compactAfterMs.growing} else ${compactAfterMs.idle} end)
      and exists (select from log_topics where name = p_topic and settings ? 'compact')
    order by number limit 1 for no key update
  ) returning *;
end $$;

-- Replaces batches, or deletes those with null data. Returns false if another client has claimed the partition since.
create function log_thin(p_id bigint, p_claim bigint, p_highs bigint[], p_data bytea[], p_clean bigint) returns boolean language plpgsql ${entrySettings} as $$
declare
  v_freed bigint := 0;
begin
  perform from log_partitions where id = p_id and cleaned_ms = p_claim and topic is not null for no key update;
  if not found then return false; end if;
  for i in 1 .. cardinality(p_highs) loop
    v_freed := v_freed + coalesce((
      select octet_length(data) - coalesce(octet_length(p_data[i]), 0) from log_batches where part = p_id and high = p_highs[i]), 0);
    if p_data[i] is null then delete from log_batches where part = p_id and high = p_highs[i];
    else update log_batches set data = p_data[i] where part = p_id and high = p_highs[i]; end if;
  end loop;
  update log_partitions set bytes = bytes - v_freed, clean = greatest(clean, p_clean) where id = p_id;
  return true;
end $$;
`
