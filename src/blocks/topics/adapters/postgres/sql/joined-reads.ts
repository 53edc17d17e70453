import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { checkDatabase, raiseOvertaken } from './staging.ts'

/** A turn is an advisory lock on an event stream. This is half of the default `max_locks_per_transaction`. */
const maxTurns = 32

const entryAt = (field: string, marks: Marks): string =>
  `(select jsonb_build_object('value', encode(value, 'base64'), 'modRevision', mod_revision) from ${marks.keyRow(`decode(r->>'${field}', 'hex')`)})`

/** The SQL functions that read in a user's transaction, one for each method of `JoinedLog`. `r` is its JSON. */
export const joinedReads = (marks: Marks): string => `
create function log_joined_topic(p_identity text, r jsonb) returns jsonb language plpgsql ${entrySettings} as $$
begin
  ${checkDatabase}
  if r ? 'partitions' and current_setting('transaction_isolation') = 'read committed' and current_setting('transaction_read_only') = 'off'
    and not exists (select from log_topics where name = r->>'name')
  then
    -- Otherwise, transactions that create topics in different orders deadlock.
    perform pg_advisory_xact_lock(hashtextextended(p_identity, 0));
    perform log_create(r) where not exists (select from log_topics where name = r->>'name');
  end if;
  return coalesce((select settings from log_topics where name = r->>'name'), 'null');
end $$;

create function log_joined_key(p_identity text, r jsonb) returns jsonb language plpgsql stable ${entrySettings} as $$
begin
  ${checkDatabase}
  return coalesce(${entryAt('key', marks)}, 'null');
end $$;

-- Stable, so that it has one snapshot.
create function log_joined_stream(p_identity text, r jsonb) returns jsonb language plpgsql stable ${entrySettings} as $$
declare
  v_own jsonb[] := array(select append from log_staged_events where head = sha256(decode(r->>'head', 'hex')) order by version);
begin
  ${checkDatabase}
  if v_own[1] is not null and log_flushed_head(v_own[1])->'version' is distinct from v_own[1]->'expected' then
    ${raiseOvertaken('v_own[1]')}
  end if;
  return jsonb_build_object('head', ${entryAt('head', marks)}, 'pending', ${entryAt('pending', marks)},
    'staged', array(select e->'value' from unnest(v_own) e));
end $$;

create function log_joined_batches(p_identity text, r jsonb) returns jsonb language plpgsql stable ${entrySettings} as $$
declare
  v_part bigint := (select id from log_partitions where topic = r->>'topic' and number = (r->'partition')::int);
begin
  ${checkDatabase}
  return to_jsonb(array(
    select (select jsonb_build_array(low, encode(data, 'base64')) from log_batches where part = v_part and high > o::bigint order by high limit 1)
    from jsonb_array_elements(r->'offsets') o));
end $$;

-- The lock only avoids conflicts. The commit checks the version anyway, so a caller that cannot get it goes on.
create function log_joined_turn(p_identity text, r jsonb) returns jsonb language plpgsql ${entrySettings} set lock_timeout = 0 as $$
declare
  v_taken int := coalesce(nullif(current_setting('althing.turns', true), ''), '0');
begin
  ${checkDatabase}
  if current_setting('transaction_isolation') <> 'read committed' then return '"isolation"'; end if;
  if v_taken >= ${maxTurns} then return 'false'; end if;
  perform set_config('lock_timeout', r->>'waitMs', true), set_config('althing.turns', (v_taken + 1)::text, true);
  perform pg_advisory_xact_lock(hashtextextended(p_identity || (r->>'head'), 0));
  return 'true';
exception when lock_not_available or deadlock_detected then
  return 'false';
end $$;
`
