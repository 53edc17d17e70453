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
  if (note === undefined) return drop
  return `${drop}
create function ${name} returns trigger language plpgsql as $$ begin
  if tg_table_name = 'keys' and tg_op = 'DELETE' then
    if old.lease <> 0 and not exists (select from ${schema}.leases where id = old.lease and expires_at > clock_timestamp()) then return old; end if;
  end if;
  raise insufficient_privilege using message = convert_from(decode('${Buffer.from(note).toString('hex')}', 'hex'), 'utf8');
end $$;
${tables.map((table) => `create trigger sealed before ${events} on ${schema}.${table} for each row execute function ${name};`).join('')}`
}
