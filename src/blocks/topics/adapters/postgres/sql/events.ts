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

-- The caller holds the row of meta.
create function log_event(e jsonb, p_revision bigint) returns boolean language plpgsql as $$
declare
  h jsonb := log_head(e);
  p log_partitions;
  v_block jsonb := h->'block';
  v_value bytea := decode(e->>'value', 'base64');
  v_data bytea := decode(e->>'lead', 'base64');
  v_length int;
begin
  if (h->'version' = e->'expected' and log_is_new(e, h)) is not true then return false; end if;
  p := log_hold(e->>'topic', (h->'partition')::bigint);
  if p.id is null then return false; end if;
  if jsonb_array_length(v_block) >= 16 then
    v_value := substr(v_value, 1, length(v_value) - 1) || convert_to(',"before":' || v_block::text || '}', 'UTF8');
    v_block := '[]';
  end if;
  v_length := length(v_value);
  while v_length > 0 loop
    v_data := v_data || set_byte(' ', 0, v_length % 128 + 128 * (v_length > 127)::int);
    v_length := v_length / 128;
  end loop;
  perform log_add(p, 1, v_data || v_value || decode(e->>'trail', 'base64'), null, null);
  h := h || jsonb_build_object('version', e->'version', 'block', v_block || jsonb_build_array(array[(e->'expected')::bigint + 1, p.high]),
    'ids', h->'ids' || jsonb_build_object('version', e->'version', 'hashes', right((h->'ids'->>'hashes') || (e->>'hash'), 400)));
  with put as (
    insert into keys as k values (decode(e->>'head', 'hex'), convert_to(h::text, 'UTF8'), p_revision, p_revision, 1, 0)
    on conflict (key) do update set value = excluded.value, mod_revision = p_revision, version = k.version + 1 returning *
  )
  insert into history select p_revision, key, create_revision, version, lease, value from put;
  return true;
end $$;

-- Returns the revision of each append, or 0 if it is declined. It notifies as every write to the store does.
create function log_events(p_appends jsonb) returns jsonb language plpgsql set search_path from current set enable_seqscan = off as $$
declare
  v_before bigint := (select revision from meta where id = 1 for update);
  v_revision bigint := v_before;
  v_replies bigint[];
begin
  for i in 1 .. jsonb_array_length(p_appends) loop
    v_replies[i] := 0;
    continue when not log_event(p_appends->(i - 1), v_revision + 1);
    v_revision := v_revision + 1;
    v_replies[i] := v_revision;
  end loop;
  if v_revision > v_before then
    update meta set revision = v_revision where id = 1;
    perform pg_notify('${channel}', v_revision::text);
  end if;
  return to_jsonb(v_replies);
end $$;
`
