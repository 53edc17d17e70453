// Ways to drain a backlog on PostgreSQL, in bare SQL. Each call ends a batch of jobs and claims the next, on the columns and indexes of `jobs`.
import pg from 'pg'

export interface Design {
  readonly name: string
  /** Claims skip locked rows, and share no lock or counter. */
  readonly skipsLocked?: true
  readonly omitsEvents?: true
  /** Completed jobs leave their rows, and a batch's results share one. */
  readonly packsEnds?: true
}

export const designs: readonly Design[] = [
  { name: "Althing's" },
  { name: 'claims skip locked rows', skipsLocked: true },
  { name: 'no events', omitsEvents: true },
  { name: "one row for a batch's results", packsEnds: true },
  { name: 'all three', skipsLocked: true, omitsEvents: true, packsEnds: true },
]

const batchJobs = 500
const keptJobs = 1_000

const tables = (jobs: number): string => `
  drop schema if exists bare cascade;
  create schema bare;
  create table queues (waiting_from bigint, completed_from bigint, calls bigint) with (fillfactor = 10);
  insert into queues values (0, 0, 0);
  create table jobs (
    line bigint, rank bigint, seq bigint, place bigint, version bigint, at_ms bigint, delivery bigint, unique_until_ms bigint,
    attempts bigint, priority int, state smallint, when_due smallint, is_starting boolean, name text collate "C", lane text collate "C",
    worker text, note text, body text, primary key (name) with (fillfactor = 48, deduplicate_items = off));
  create index on jobs (line, rank, seq) with (deduplicate_items = off);
  create table events (number bigserial primary key, events text) with (toast_tuple_target = 8160);
  create table results (number bigserial primary key, ids text[], bodies text[]) with (toast_tuple_target = 8160);
  alter table events alter events set storage external;
  alter table results alter ids set storage external, alter bodies set storage external;
  insert into jobs select 1, 0, n, n, n, 0, 0, 0, 0, 0, 1, null, false, '1/01a2dbdd-81ed-77a9-8571-' || lpad(n::text, 12, '0'), null, '', '', repeat('x', 137)
  from generate_series(1, ${jobs}) n;`

function ending({ omitsEvents, packsEnds }: Design, keepsResults: boolean): string {
  const held = `(select unnest(p_ended) as id) c where name = any(array['1/' || id]) and state = 4`
  const events = omitsEvents ? 'null' : `array_agg(id || '/4/5/1/')`
  if (!keepsResults)
    return `with ended as (delete from jobs using ${held} returning id) select ${events} into v_events from ended;`
  if (packsEnds)
    return `with ended as (delete from jobs using ${held} returning id, body),
        packed as (insert into results (ids, bodies) select array_agg(id), array_agg(body) from ended returning number)
      select ${events}, (select number from packed) into v_events, v_last from ended;
      delete from results where number = v_last - ${keptJobs / batchJobs};`
  return `with ended as (update jobs set line = 5, state = 5, delivery = 0, worker = '' from ${held} returning id, seq)
    select ${events}, min(seq), max(seq) into v_events, v_first, v_last from ended;
    delete from jobs where ctid = any(array(select ctid from jobs
      where line = 5 and rank = 0 and seq between v_first - 12 * ${batchJobs} and v_last - ${keptJobs} for update skip locked));`
}

function turn(design: Design, keepsResults: boolean): string {
  const { skipsLocked, omitsEvents } = design
  const lock = skipsLocked ? '' : 'perform pg_advisory_xact_lock(1);'
  const next = skipsLocked
    ? `ctid = any(array(select ctid from jobs where line = 1 order by rank, seq limit ${batchJobs} for update skip locked))`
    : 'line = 1 and rank = 0 and seq between v_first and v_last'
  const findNext = `select min(seq), max(seq) into v_first, v_last from (select seq from jobs
    where line = 1 and (rank, seq) >= (0, (select waiting_from from queues)) order by rank, seq limit ${batchJobs}) first;
    update queues set waiting_from = coalesce(v_last + 1, waiting_from), calls = calls + 1;`
  return `create function turn(p_ended text[], out ids text[], out bodies json) language plpgsql
    set plan_cache_mode = force_generic_plan set jit = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off as $$
  declare v_events text[]; v_first bigint; v_last bigint;
  begin
    ${keepsResults ? lock : ''}
    if p_ended <> '{}' then ${ending(design, keepsResults)} end if;
    ${keepsResults ? '' : lock}
    ${skipsLocked ? '' : findNext}
    with started as (update jobs set line = 4, state = 4, delivery = 1, attempts = 1, worker = '57c255d4fb722901' where ${next} returning name, body)
    select array_agg(split_part(name, '/', 2)), json_agg(body) into ids, bodies from started;
    ${omitsEvents ? '' : `insert into events (events) values (to_json(v_events || array(select unnest(ids) || '/1/4/1/57c255d4fb722901')));`}
  end $$;`
}

export interface Drain {
  readonly jobs: number
  readonly connections: number
  /** The newest 1,000 completed jobs stay, as they do by default. */
  readonly keepsResults: boolean
}

/** Jobs a second. No commit waits for the disk, since a batch's one sync costs each design the same. */
export async function drainRate(url: string, design: Design, drain: Drain): Promise<number> {
  const options = '-c search_path=bare -c synchronous_commit=off'
  const pool = new pg.Pool({ connectionString: url, options, max: drain.connections })
  const work = async (): Promise<number> => {
    let [done, ids] = [0, [] as string[]]
    do {
      const { rows } = await pool.query<{ ids: string[] | null }>(
        'select to_json(ids) as ids, bodies from turn($1)',
        [ids],
      )
      ids = rows[0]?.ids ?? []
      done += ids.length
    } while (ids.length > 0)
    return done
  }
  const onEach = <T>(run: () => Promise<T>): Promise<T[]> =>
    Promise.all(Array.from({ length: drain.connections }, run))
  try {
    await pool.query(tables(drain.jobs) + turn(design, drain.keepsResults))
    await pool.query('vacuum analyze jobs')
    await onEach(() => pool.query('select pg_sleep(0.05)'))
    const beganMs = performance.now()
    const done = (await onEach(work)).reduce((sum, jobs) => sum + jobs, 0)
    if (done !== drain.jobs) throw new Error(`${design.name} has drained ${done} of ${drain.jobs} jobs`)
    return (1_000 * done) / (performance.now() - beganMs)
  } finally {
    await pool.end()
  }
}
