import { commitDurably, nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { newestPartition } from './late-appends.ts'

// The SQL functions that append to an event stream: the three steps of `events/streams.ts` in one commit. Heads and
// messages have the same format as on other engines, with 16 links in a block and 100 hashes of 4 characters. So both
// ways of appending work on one stream, and `migrate` needs no translation.
//
// `e` is one append (`SqlEvents`) as JSON. Its `head` and `pending` are the stream's store keys, and its message's
// batch is `lead`, the value's length, `value` and `trail`. `h` is the stream's head: its `version`, its `partition`,
// a `block` of links `[version, offset]` to its newest messages, and the hashes of recent append `ids`.
export const events = (channel: string, marks: Marks): string => `
${head('log_head', (key) => `keys where key = ${key}`)}
${head('log_flushed_head', marks.keyRow)}

create function log_is_new(e jsonb, h jsonb) returns boolean language sql immutable as $$
  select e->'newAt' = h->'version'
    or (h->'ids'->'since')::bigint <= greatest(0, (h->'version')::bigint - 100) and strpos(h->'ids'->>'hashes', e->>'hash') = 0
$$;

${appendEvents(channel, marks)}`

const head = (name: string, rowOf: (key: string) => string): string => `
-- Null while an append is pending. The list of ids starts again if it is outdated, as in events/recent-ids.ts.
create function ${name}(e jsonb) returns jsonb language plpgsql stable as $$
declare
  h jsonb;
begin
  select convert_from(value, 'UTF8')::jsonb into h from ${rowOf(`decode(e->>'head', 'hex')`)};
  if not found then h := jsonb_build_object('version', 0, 'partition', e->'partition', 'block', '[]'::jsonb);
  elsif exists (select from ${rowOf(`decode(e->>'pending', 'hex')`)}) then return null; end if;
  if h->'ids'->'version' = h->'version' then return h; end if;
  return h || jsonb_build_object('ids', jsonb_build_object('since', h->'version', 'hashes', ''));
end $$;`

/** Consecutive appends to the held partition (`v_held`) skip its row. This writes their offset and bytes there. */
const savePartition = `if v_unsaved > 0 then
      update log_partitions set high = v_offset + 1, stable = case when open = '{}' then v_offset + 1 else stable end,
        bytes = bytes + v_unsaved, dirty_bytes = dirty_bytes + v_unsaved where ${newestPartition('id = v_part')};
      v_unsaved := 0;
    end if;`

/** Sets `v_offset`, which is null if the partition is missing. Staged batches get their offsets first. */
const takeOffset = (channel: string, marks: Marks): string => `
    if v_held = v_place then
      v_offset := v_offset + 1;
      v_unsaved := v_unsaved + v_length;
    else
      ${savePartition}
      for v_try in 1 .. 2 loop
        update log_partitions set high = high + 1, stable = case when open = '{}' then high + 1 else stable end,
          time_ms = greatest(time_ms, ${nowMs}), bytes = bytes + v_length, dirty_bytes = dirty_bytes + v_length
        where topic = v_topic and number = v_number
          and high >= (select high from log_partitions where topic = v_topic and number = v_number order by high desc limit 1)
          and (v_try = 2 or not exists (select from log_staged where topic = v_topic and number = v_number))
        returning id, high - 1, time_ms, v_place, ${marks.notify}('${channel}:log', v_place) into v_part, v_offset, v_time_ms, v_held, v_void;
        exit when found;
        perform log_hold(v_topic, v_number);
      end loop;
    end if;`

/** Sets `v_data` to the message's batch, with the value's length as a varint. A full block moves into the value. */
const frameMessage = `
    v_value := decode(e->>'value', 'base64');
    if v_block->15 is not null then
      v_value := substr(v_value, 1, length(v_value) - 1) || convert_to(',"before":' || v_block::text || '}', 'UTF8');
      v_block := '[]';
    end if;
    v_data := decode(e->>'lead', 'base64');
    v_length := length(v_value);
    while v_length > 0 loop
      v_data := v_data || set_byte(' ', 0, v_length % 128 + 128 * (v_length > 127)::int);
      v_length := v_length / 128;
    end loop;
    v_data := v_data || v_value || decode(e->>'trail', 'base64');
    v_length := length(v_data);`

/** Returns the revision of each append, or 0 if it is declined. Updates lock the rows, which saves a statement each. */
const appendEvents = (channel: string, marks: Marks): string => `
create function log_events(p_appends jsonb) returns jsonb language plpgsql
set search_path from current set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as $$
declare
  e jsonb; h jsonb; v_block jsonb;
  v_key bytea; v_value bytea; v_data bytea; v_length int;
  v_topic text; v_number int; v_place text; v_held text; v_void text;
  v_part bigint; v_offset bigint; v_time_ms bigint; v_unsaved bigint := 0;
  v_count int := jsonb_array_length(p_appends);
  v_revision bigint; v_created bigint; v_version bigint; v_replies bigint[];
begin
  ${commitDurably}
  update meta set revision = revision + v_count where id = 1 returning revision - v_count into v_revision;
  for i in 1 .. v_count loop
    v_replies[i] := 0;
    e := p_appends->(i - 1);
    h := log_head(e);
    continue when (h->'version' = e->'expected') is not true;
    if e->'newAt' <> e->'expected' then continue when log_is_new(e, h) is not true; end if;
    v_topic := e->>'topic';
    v_number := h->>'partition';
    v_place := concat(v_topic, ':', v_number);
    v_block := h->'block';${frameMessage}${takeOffset(channel, marks)}
    continue when v_offset is null;
    v_key := decode(e->>'head', 'hex');
    v_value := convert_to(format('{"version":%s,"partition":%s,"block":%s[%s,%s]],"ids":{"since":%s,"version":%1$s,"hashes":"%7$s"}}',
      e->>'version', v_number, coalesce(nullif(left(v_block::text, -1), '[') || ',', '['), (e->'expected')::bigint + 1, v_offset,
      h#>>'{ids,since}', right((h#>>'{ids,hashes}') || (e->>'hash'), 400)), 'UTF8');
    v_revision := v_revision + 1;
    insert into log_batches values (v_part, v_offset + 1, v_offset, v_time_ms, null, v_data);
    update keys set value = v_value, mod_revision = v_revision, version = version + 1, lease = 0 where key = v_key
      returning create_revision, version into v_created, v_version;
    if not found then
      insert into keys values (v_key, v_value, v_revision, v_revision, 1, 0) returning create_revision, version into v_created, v_version;
    end if;
    insert into history values (v_revision, v_key, v_created, v_version, 0, v_value);
    v_replies[i] := v_revision;
  end loop;
  ${savePartition}
  if 0 = any(v_replies) then update meta set revision = v_revision where id = 1; end if;
  -- Watches expect this of every write to the store. So the notices for readers cost no further lock.
  if v_key is not null then v_void := ${marks.notify}('${channel}', v_revision::text); end if;
  return to_jsonb(v_replies);
end $$;
`
