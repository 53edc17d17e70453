// The SQL that seals a store, log or blob store after `althing migrate` has moved it, so that it refuses writes.
import type { SealedPart } from '../../../core/contracts/seals.ts'
import { entrySettings } from './block-terms.ts'
import { hasFunction, hasRelation } from './catalog.ts'

/** The events and tables that each seal guards. Old messages and blobs can still be deleted, and leases expire. */
const guarded: Readonly<Record<SealedPart, readonly [events: string, ...tables: string[]]>> = {
  store: [
    'insert or update or delete',
    'keys',
    'job_queues',
    'jobs',
    'job_staged',
    'runs',
    'run_signals',
    'run_receipts',
  ],
  log: ['insert', 'log_topics', 'log_batches', 'log_staged', 'log_staged_events'],
  blobs: ['insert or update', 'blob_keys', 'blob_uploads'],
}

/** Creates triggers that refuse writes with `note`, after the writes in flight. Without a note, it drops them. */
export function sealing(schema: string, part: SealedPart, note: string | undefined): string {
  const [events, ...tables] = guarded[part]
  const name = `${schema}.sealed_${part}()`
  const drop = `set local lock_timeout = '5s'; drop function if exists ${name} cascade;`
  const refusal =
    note &&
    `raise insufficient_privilege using message = convert_from(decode('${Buffer.from(note).toString('hex')}', 'hex'), 'utf8');`
  const reads = `set local search_path = ${schema}, pg_temp;
do $do$ begin if ${hasFunction(schema, 'log_read')} then ${logRead(refusal)} end if; end $do$;`
  const start = part === 'log' ? drop + reads : drop
  if (refusal === undefined) return start
  // Only some stores have the tables of runs.
  const guard = (table: string): string => `if ${hasRelation(schema, table)} then
    create trigger sealed before ${events} on ${schema}.${table} for each row execute function ${name}; end if;`
  return `${start}
create function ${name} returns trigger language plpgsql as $$ begin
  if tg_table_name = 'keys' and tg_op = 'DELETE' then
    if old.lease <> 0 and not exists (select from ${schema}.leases where id = old.lease and expires_at > clock_timestamp()) then return old; end if;
  end if;
  ${refusal}
end $$;
do $do$ begin ${tables.map(guard).join('')} end $do$;`
}

/**
 * The result type of `log_read`. Unlike a composite type, columns let the server stream large batches without copies.
 */
export const logRows = 'table (low bigint, high bigint, time_ms bigint, data bytea, next_offset bigint)'

/**
 * Creates `log_read`, which reads a topic's partition. With `refusal`, the log is sealed, and refuses an offset
 * outside it: a consumer group would otherwise reset an offset that is valid in the new log. An SQL comment marks
 * that check, so that it can be found when the seal is lifted.
 */
export function logRead(refusal?: string): string {
  const isOutside =
    'exists (select from log_scan(p.id, p_offset, 1) s where s.data is null and p_offset not between s.low and s.high)'
  const guard = refusal === undefined ? '' : `/*seal*/ if ${isOutside} then ${refusal} end if; `
  return `
create or replace function log_read(p_topic text, p_number bigint, p_offset bigint, p_bytes bigint) returns ${logRows} language plpgsql ${entrySettings} as $$
declare
  p log_partitions := log_state(p_topic, p_number);
begin
  ${guard}return query select * from log_scan(p.id, p_offset, p_bytes);
end $$;`
}
