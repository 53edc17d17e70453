// SQL that keeps often-updated rows fast. While another transaction holds an old snapshot, PostgreSQL keeps every
// version of a row and every index entry, and a lookup must step over them. So the primary keys of a queue's row and
// of a client's session row end in an `era`, which grows every few writes. Lookups start at the newest era.
// Staged jobs are rows that users' transactions have inserted. Each records its `writer`, a transaction id. Lookups
// start at the queue's mark, `staged_from`, below which all were taken in.
import { never } from './tables.ts'

const writesPerEra = 32

/** SQL that matches the row with this key in its newest era. Unlike `=`, it survives an update that begins the next. */
export const newest = (table: string, key: string): string =>
  `${key} and era >= (select era from ${table} where ${key} order by era desc limit 1)`
export const isSession = (client: string, qualifier = ''): string =>
  newest(`${qualifier}job_sessions`, `client = ${client}`)
/** SQL assignments that advance the era: a queue's by its writes, and a session's by its call's number. */
export const nextWrite = `writes = writes + 1, era = writes / ${writesPerEra}`
export const sequenceEra = `p_sequence / ${writesPerEra}`
export const nextSequence = `sequence = p_sequence, era = ${sequenceEra}`

/** SQL that selects a queue's staged jobs. The `|| '/'` keeps the planner from choosing the primary key. */
export const stagedIn = (queue: string, from: string, qualifier = ''): string =>
  `from ${qualifier}job_staged where queue || '/' = ${queue} || '/' and writer >= ${from}`
export const markOf = (queue: string): string => `coalesce((select staged_from from queue_row(${queue})), 0)`

export const queueColumns = `
  alter table job_queues add writes bigint not null default 0, add era bigint not null default 0,
    -- No staged job has a lower writer.
    add staged_from bigint not null default 0,
    -- The workers that wait for jobs, oldest first.
    add idle text[] not null default '{}',
    drop constraint job_queues_pkey, add primary key (name, era), set (toast_tuple_target = 8160);

  create function queue_row(p_name text) returns setof job_queues language sql stable as $$
    select * from job_queues where name = p_name order by era desc limit 1
  $$;

  -- The queue's lock keeps its name unique.
  create or replace function create_queue(p_name text) returns job_queues language sql as $$
    insert into job_queues (name, tick, token, era) select p_name, tick, token, coalesce((select era from queue_row(p_name)), 0) from job_store
    on conflict (name, era) do update set dropped_ms = null returning *
  $$;`

export const sessionColumns = `
  alter table job_sessions add era bigint not null default 0, drop constraint job_sessions_pkey, add primary key (client, era);

  create function session_row(p_client uuid) returns setof job_sessions language sql stable as $$
    select * from job_sessions where client = p_client order by era desc limit 1
  $$;`

/** The writer is the transaction's id, or the queue's mark if that is higher, as it may be after a restore. */
export const stagedColumns = `
  alter table job_staged add writer bigint not null default ${never};
  create index job_staged_by_writer on job_staged ((queue || '/'), writer);

  create function has_staged(p_name text) returns boolean language plpgsql stable as $$
  begin return exists (select ${stagedIn('p_name', markOf('p_name'))}); end $$;`
