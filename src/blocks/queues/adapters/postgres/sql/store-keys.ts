// Emulates store keys for the jobs in PostgreSQL's tables, so that store transactions can compare a job's fence. The
// keys are `/althing/queues/QUEUE/fence/ID` and `/althing/queues/QUEUE/job/ID`.
import { hexOf } from '../../../../../engines/postgres/command-json.ts'
import { jobKeyPattern } from '../../../../../engines/postgres/key-bounds.ts'
import { comparesHold, rangeReply } from '../../../../../engines/postgres/sql/reading.ts'
import { queuesPrefix } from '../../../queue-keys.ts'
import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'

/** Returns an emulated, read-only key. `fence` exists during a delivery, and `job` while the job does. */
export const jobKey = (kind: 'fence' | 'job', queue: string, id: string): string =>
  `${queuesPrefix}${queue}/${kind}/${id}`

export const queueOfKey = (key: string): string | undefined => jobKeyPattern.exec(key)?.[1]

/** `jobKeyPattern` for a key in hexadecimal, where 2f is the slash. */
const hexPattern = `^${hexOf(queuesPrefix)}([^2].|2[^f])+(${hexOf('/job/')}|${hexOf('/fence/')})`

/** Extends the store's SQL functions with these keys. All other keys are unaffected. */
export const storeKeys = (schema: string): string => `
-- Returns an emulated key as a row of "keys", if it exists. It counts the adds and completions in job_staged too.
create function job_key(p_key bytea) returns setof keys language plpgsql stable rows 1 ${entrySettings} as $$
declare
  v_parts text[] := string_to_array(encode(p_key, 'escape'), '/');
  v_path text := v_parts[4] || '/' || v_parts[6];
  v_delivery bigint := (select delivery from jobs where name = job_name(v_path));
  v_end text := (select coalesce(entry->>'state', '') from job_staged where path = v_path and delivery = v_delivery);
begin
  if v_parts[5] = 'fence' then
    return query select p_key, ''::bytea, v_delivery, v_delivery, 1::bigint, 0::bigint where v_delivery > 0 and v_end is null;
  elsif v_delivery is not null and v_end is distinct from 'removed' or exists (select from job_staged where path = v_path and delivery is null) then
    return query select p_key, ''::bytea, 1::bigint, 1::bigint, 1::bigint, 0::bigint;
  end if;
end $$;

${comparesHold(
  schema,
  `
    if not found and v_compare->>1 ~ '${hexPattern}' then select * into v_kv from ${schema}.job_key(decode(v_compare->>1, 'hex')); end if;`,
)}
${rangeReply(
  schema,
  `
    union all select * from ${schema}.job_key(v_from) where v_at is null and p_range->>'from' ~ '${hexPattern}' and v_end = v_from || decode('00', 'hex')`,
)}

-- A write that compares such a key locks the queue until it commits, so that the job's next delivery sees the write.
create function apply_batch(p_client uuid, p_sequence bigint, p_commands jsonb, p_budget bigint) returns jsonb language plpgsql as $$
declare
  v_keys jsonb := jsonb_path_query_array(p_commands, '$[*].compare[*][1] ? (@ like_regex "${hexPattern}")');
begin
  if v_keys <> '[]' then perform ${schema}.hold_queues(v_keys); end if;
  return ${schema}.apply_commands(p_client, p_sequence, p_commands, p_budget);
end $$;

create function hold_queues(p_keys jsonb) returns void language plpgsql set search_path from current as $$
begin
  perform from meta for update;
  perform pg_advisory_xact_lock(queue_lock(name)) from (
    select distinct split_part(encode(decode(key, 'hex'), 'escape'), '/', 4) collate "C" as name from jsonb_array_elements_text(p_keys) key order by 1
  ) names;
end $$;
`
