import { identityQuery } from '../../../../../engines/postgres/block-tables.ts'
import { entrySettings, locksStore } from '../../../../../engines/postgres/sql/block-terms.ts'
import { ownTablesOnly } from '../../../../../engines/postgres/sql/commit-triggers.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'

/** Refuses a transaction that is open on another database than the store's. */
export const checkDatabase = `if p_identity <> (${identityQuery('log_migrations')}) then return '"foreign"'; end if;`

export const raiseOvertaken = (
  append: string,
): string => `raise serialization_failure using hint = 'Retry the transaction.',
      message = format('an event stream of %s is no longer at version %s', ${append}->>'topic', ${append}->'expected');`

// The SQL functions that stage messages and events in a user's transaction. They only insert rows of their own, so
// the transaction locks nothing while it is open. A string result is a refusal.
// `e` is an append (`SqlEvents`) as JSON, and `h` the durable head of its stream. `v_own` is the version that this
// transaction has already staged. At the commit, a deferred trigger appends the events, or fails if it was overtaken.
export const staging = `
-- It reads no partition: the transaction's snapshot may be older than the topic. See log_hold for the rest.
create function log_stage(p_identity text, p_request jsonb) returns jsonb language plpgsql ${entrySettings} as $$
begin
  ${checkDatabase}
  if current_setting('transaction_isolation') = 'read committed' and not exists (
    select from log_topics where name = p_request->>'topic' and settings->'partitions' > p_request->'highest'
  ) then return '"missing"'; end if;
  insert into log_staged (topic, number, count, data)
    select p_request->>'topic', (value->0)::int, (value->1)::int, decode(value->>2, 'base64') from jsonb_array_elements(p_request->'batches');
  return 'true';
end $$;

create function log_stage_events(p_identity text, e jsonb) returns jsonb language plpgsql ${entrySettings} as $$
declare
  h jsonb := log_flushed_head(e);
  v_own bigint;
  v_repeated bigint;
  v_version bigint;
begin
  ${checkDatabase}
  if current_setting('transaction_isolation') <> 'read committed' then return '"isolation"'; end if;
  if not exists (select from log_topics where name = e->>'topic' and settings->'partitions' > e->'partition') then return '"missing"'; end if;
  select max(version), max(version) filter (where append->'id' = e->'id') into v_own, v_repeated from log_staged_events where head = sha256(decode(e->>'head', 'hex'));
  if v_repeated is not null then return jsonb_build_object('isStaged', true, 'version', v_repeated); end if;
  v_version := coalesce(v_own, (h->'version')::bigint, (e->'expected')::bigint);
  if (v_version = (e->'expected')::bigint and (e->'newAt' = e->'expected' and h is not null or log_is_new(e, h))) is not true then
    return jsonb_build_object('isStaged', false, 'version', v_version, 'isOwn', v_own is not null);
  end if;
  perform set_config(${locksStore}, 'on', true);
  insert into log_staged_events values (sha256(decode(e->>'head', 'hex')), (e->'version')::bigint, e || jsonb_build_object('newAt', v_version));
  return jsonb_build_object('isStaged', true, 'version', e->'version');
end $$;`

export const commitEvents = (marks: Marks): string => `
create or replace function log_commit_events() returns trigger language plpgsql ${marks.triggerRights} ${entrySettings} as $$
begin
  ${ownTablesOnly}
  if log_events(jsonb_build_array(new.append)) = '[0]' then
    ${raiseOvertaken('new.append')}
  end if;
  delete from log_staged_events where head = new.head and version = new.version;
  return null;
end $$;`

export const eventsTrigger = (marks: Marks): string => `${commitEvents(marks)}
create constraint trigger events_are_appended after insert on log_staged_events initially deferred
for each row execute function log_commit_events();
`
