// While another transaction holds an old snapshot, PostgreSQL keeps every version of a row and every index entry. So the keys
// of a queue's and a session's row end in an `era` that grows, and lookups start at the newest. Staged jobs are found from a mark.
import { editFunction } from '../../../../../engines/postgres/sql/edit-function.ts'
import { never } from './tables.ts'

const writesPerEra = 32
const takenMax = 2_000

/** Unlike `=`, this still matches after waiting for an update that began the next era. */
const newest = (table: string, key: string): string =>
  `${key} and era >= (select era from ${table} where ${key} order by era desc limit 1)`
export const isSession = (client: string, qualifier = ''): string =>
  newest(`${qualifier}job_sessions`, `client = ${client}`)
export const nextWrite = `writes = writes + 1, era = writes / ${writesPerEra}`
export const sequenceEra = `p_sequence / ${writesPerEra}`
export const nextSequence = `sequence = p_sequence, era = ${sequenceEra}`

/** The expression keeps the planner from choosing the primary key. */
export const stagedIn = (queue: string, from: string, qualifier = ''): string =>
  `from ${qualifier}job_staged where queue || '/' = ${queue} || '/' and writer >= ${from}`
const markOf = (queue: string): string => `coalesce((select staged_from from queue_row(${queue})), 0)`

export const queueColumns = `
  alter table job_queues add writes bigint not null default 0, add era bigint not null default 0,
    -- No staged job has a lower writer.
    add staged_from bigint not null default 0,
    -- The idle list, oldest first.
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

const sessionUpdate = [
  ['set sequence = p_sequence', `set ${nextSequence}`],
  ['client = p_client and sequence <', `${isSession('p_client')} and sequence <`],
] as const

/** A new worker's first claim would otherwise be rolled back, and repeated as a general call. */
const firstPlainCall = [
  'sequence < p_sequence;\n  if not found then return; end if;',
  `sequence < p_sequence;
  if not found then
    insert into job_sessions values (p_client, p_sequence, 0, v_now, v_reply, v_claims) on conflict do nothing;
    if not found or (select era > 0 from session_row(p_client)) then return; end if;
    delete from job_sessions where ctid = any(array(select ctid from job_sessions where used_ms < v_now - 86400000 for update skip locked));
  end if;`,
] as const

export const hotRows = [
  editFunction('save_queue', [
    ' where name = q.name;',
    `, idle = q.idle, staged_from = q.staged_from, ${nextWrite} where name = q.name and era >= q.era;`,
  ]),
  editFunction(
    'apply_call',
    [
      '(select k from job_queues k where name = p_names[i]) as q, exists (select from job_staged where queue = p_names[i]) as has_staged into v_found;',
      `k as q, exists (select ${stagedIn('p_names[i]', 'coalesce(k.staged_from, 0)')}) as has_staged into v_found
    from (select) one left join queue_row(p_names[i]) k on true;`,
    ],
    ['name = p_names[i] returning', 'name = p_names[i] and era >= coalesce(q.era, 0) returning'],
    ['from job_sessions where client = p_client;', 'from session_row(p_client);'],
    ...sessionUpdate,
    [
      'p_sequence, 0, v_now, v_done.reply, v_done.claims);',
      'p_sequence, 0, v_now, v_done.reply, v_done.claims);\n      if (select era > 0 from session_row(p_client)) then raise unique_violation; end if;',
    ],
  ),
  editFunction(
    'apply_plain_call',
    firstPlainCall,
    ['from job_queues where name = p_name;', 'from queue_row(p_name);'],
    ['from job_queues where name = p_name and', 'from queue_row(p_name) where'],
    ['from job_staged where queue = p_name', stagedIn('p_name', 'staged_from')],
    [
      'p_sequence where name = p_name;',
      `p_sequence, idle = q.idle, ${nextWrite} where name = p_name and era = q.era;`,
    ],
    ...sessionUpdate,
  ),
  editFunction('job_name', [
    `job_queues where name = split_part(p_path, '/', 1)`,
    `queue_row(split_part(p_path, '/', 1))`,
  ]),
  editFunction('answer_query', ['job_queues k where name = p_name', 'queue_row(p_name) k']),
  editFunction(
    'read_jobs',
    ['exists (select from job_staged where queue = p_name)', 'has_staged(p_name)'],
    ['job_queues where name = p_name and', 'queue_row(p_name) where'],
    ['where name = p_name;', `where ${newest('job_queues', 'name = p_name')};`],
  ),
  editFunction(
    'poll_queues',
    ['job_queues q where name = any(p_names)', 'unnest(p_names) asked, queue_row(asked) q'],
    ['(select seq from job_staged where queue = name limit 1) is not null', 'has_staged(name)'],
  ),
  editFunction(
    'stage_jobs',
    ['  v_path text;', `  v_path text;\n  v_writer bigint := greatest(v_top, ${markOf('v_queue')});`],
    ['queue, path, entry)', 'queue, path, writer, entry)'],
    ['v_queue, v_path, ', 'v_queue, v_path, v_writer, '],
  ),
  editFunction(
    'take_staged',
    ['job_queues k where name = p_name and', 'queue_row(p_name) k where'],
    [
      '  v_adds jsonb;',
      '  v_adds jsonb;\n  v_oldest_open bigint := pg_snapshot_xmin(pg_current_snapshot())::text;',
    ],
    [
      'where queue = p_name order',
      `where queue = p_name and seq >= (
      select case when count(*) < ${takenMax} then min(seq) else 0 end from (select seq ${stagedIn('p_name', 'q.staged_from')} limit ${takenMax}) live
    ) order`,
    ],
    [
      '  perform save_queue(',
      '  if v_is_all then q.staged_from := greatest(q.staged_from, v_oldest_open); end if;\n  perform save_queue(',
    ],
  ),
].join('')
