import type { SealedPart } from '../../../core/contracts/seals.ts'

/** Old messages and blobs can still be deleted, and leases still expire. */
const guarded: Readonly<Record<SealedPart, readonly [events: string, ...tables: string[]]>> = {
  store: ['insert or update or delete', 'keys', 'job_queues', 'jobs', 'job_staged'],
  log: ['insert', 'log_topics', 'log_batches', 'log_staged', 'log_staged_events'],
  blobs: ['insert or update', 'blob_keys', 'blob_uploads'],
}

/** Triggers refuse the writes of every release. Creating them waits for the writes in flight. Without a note, drops them. */
export function sealing(schema: string, part: SealedPart, note: string | undefined): string {
  const [events, ...tables] = guarded[part]
  const name = `${schema}.sealed_${part}()`
  const drop = `set local lock_timeout = '5s'; drop function if exists ${name} cascade;`
  const refusal =
    note &&
    `raise insufficient_privilege using message = convert_from(decode('${Buffer.from(note).toString('hex')}', 'hex'), 'utf8');`
  const start = part === 'log' ? drop + guardingReads(schema, refusal) : drop
  if (refusal === undefined) return start
  return `${start}
create function ${name} returns trigger language plpgsql as $$ begin
  if tg_table_name = 'keys' and tg_op = 'DELETE' then
    if old.lease <> 0 and not exists (select from ${schema}.leases where id = old.lease and expires_at > clock_timestamp()) then return old; end if;
  end if;
  ${refusal}
end $$;
${tables.map((table) => `create trigger sealed before ${events} on ${schema}.${table} for each row execute function ${name};`).join('')}`
}

/** A group of 0.3 would reset an offset that is outside the old log, although it now counts in the new one. */
function guardingReads(schema: string, refusal: string | undefined): string {
  const isOutside =
    'exists (select from log_scan(p.id, p_offset, 1) s where s.data is null and p_offset not between s.low and s.high)'
  const guard = refusal === undefined ? '' : `/*seal*/ if ${isOutside} then ${refusal} end if; `
  return `do $$ declare v_code text := pg_get_functiondef(to_regproc('${schema}.log_read')); begin
  if v_code is not null then execute regexp_replace(v_code, '(/[*]seal[*]/.*)?return query', $e$${guard}return query$e$); end if;
end $$;`
}
