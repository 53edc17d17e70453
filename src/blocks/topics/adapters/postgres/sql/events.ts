import { nowMs } from '../../../../../engines/postgres/sql/block-terms.ts'

/**
 * The three steps of `events/streams.ts` in one commit. Heads and messages keep the same format as on other engines, with 16 links in a
 * block and 100 hashes of 4 characters. So both ways of appending work on one stream, and `migrate` needs no translation.
 */
export const events = (channel: string): string => `
-- Null while an append is pending. The list of ids starts again if it is outdated, as in events/recent-ids.ts.
create function log_head(e jsonb) returns jsonb language plpgsql stable as $$
declare
  h jsonb;
begin
  select convert_from(value, 'UTF8')::jsonb into h from keys where key = decode(e->>'head', 'hex');
  if not found then h := jsonb_build_object('version', 0, 'partition', e->'partition', 'block', '[]'::jsonb);
  elsif exists (select from keys where key = decode(e->>'pending', 'hex')) then return null; end if;
  if h->'ids'->'version' = h->'version' then return h; end if;
  return h || jsonb_build_object('ids', jsonb_build_object('since', h->'version', 'hashes', ''));
end $$;

create function log_is_new(e jsonb, h jsonb) returns boolean language sql immutable as $$
  select e->'newAt' = h->'version'
    or (h->'ids'->'since')::bigint <= greatest(0, (h->'version')::bigint - 100) and strpos(h->'ids'->>'hashes', e->>'hash') = 0
$$;

${appendEvents(channel)}`

const savePartition = `update log_partitions set high = p.high, stable = case when open = '{}' then p.high else stable end, time_ms = p.time_ms,
    bytes = p.bytes, dirty_bytes = dirty_bytes + p.bytes - bytes where id = p.id;`

/** Returns the revision of each append, or 0 if it is declined. Consecutive appends to a partition update its row once. */
const appendEvents = (channel: string): string => `
create function log_events(p_appends jsonb) returns jsonb language plpgsql
set search_path from current set plan_cache_mode = force_generic_plan set enable_seqscan = off as $$
declare
  e jsonb; h jsonb; v_block jsonb;
  v_value bytea; v_data bytea; v_length int;
  v_revision bigint; v_replies bigint[];
  p log_partitions;
begin
  select revision into v_revision from meta where id = 1 for update;
  for i in 1 .. jsonb_array_length(p_appends) loop
    v_replies[i] := 0;
    e := p_appends->(i - 1);
    h := log_head(e);
    continue when (h->'version' = e->'expected' and log_is_new(e, h)) is not true;
    if (p.topic = e->>'topic' and p.number = (h->'partition')::int) is not true then
      if p.id is not null then ${savePartition} end if;
      p := log_hold(e->>'topic', (h->'partition')::int);
      continue when p.id is null;
      p.time_ms := greatest(p.time_ms, ${nowMs});
    end if;
    v_block := h->'block';
    v_value := decode(e->>'value', 'base64');
    if jsonb_array_length(v_block) >= 16 then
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
    v_value := convert_to(format('{"version":%s,"partition":%s,"block":%s[%s,%s]],"ids":{"since":%s,"version":%1$s,"hashes":"%7$s"}}',
      e->>'version', p.number, coalesce(nullif(left(v_block::text, -1), '[') || ',', '['), (e->'expected')::bigint + 1, p.high,
      h->'ids'->>'since', right((h->'ids'->>'hashes') || (e->>'hash'), 400)), 'UTF8');
    v_revision := v_revision + 1;
    with added as (insert into log_batches values (p.id, p.high + 1, p.high, p.time_ms, null, v_data)), put as (
      insert into keys as k values (decode(e->>'head', 'hex'), v_value, v_revision, v_revision, 1, 0)
      on conflict (key) do update set value = v_value, mod_revision = v_revision, version = k.version + 1 returning *
    )
    insert into history select v_revision, key, create_revision, version, lease, value from put;
    p.high := p.high + 1;
    p.bytes := p.bytes + length(v_data);
    v_replies[i] := v_revision;
  end loop;
  ${savePartition}
  update meta set revision = v_revision where id = 1 and revision < v_revision;
  -- Watches expect this of every write to the store.
  if found then perform pg_notify('${channel}', v_revision::text); end if;
  return to_jsonb(v_replies);
end $$;
`
