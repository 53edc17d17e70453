import { grantLikeKeys } from '../../../../../engines/postgres/sql/block-terms.ts'
import { stateCodes as is, unresolvedOffset } from './tables.ts'

const time = (ms: string): string => `to_timestamp((${ms})::float8 / 1000)`
const ended = (code: number): string => `r.state in (${code}, ${code + unresolvedOffset})`

/** Matches the JSON escapes that `jsonb` refuses: NUL, and a lone surrogate (JavaScript escapes no others). */
const unreadable = String.raw`E'\\\\u(0000|d[89a-f][0-9a-f]{2})'`

/** The views for users' own SQL (`docs/engines/postgres-workflows.md`). Columns never change, but more may follow. */
export const views = String.raw`
create function run_jsonb(p_text text) returns jsonb language sql immutable parallel safe as $$
  select nullif(case when strpos(p_text, chr(92) || 'u') = 0 then p_text
    else regexp_replace(replace(p_text, E'\\\\', E'\\u005c'), ${unreadable}, E'\\\\ufffd', 'g') end, '')::jsonb
$$;
grant execute on function run_jsonb to public;

create view workflow_runs as
select r.name, r.id,
  case when r.state = ${is.queued} then 'queued' when r.state in (${is.running}, ${is.failing}) then 'running'
    when r.state in (${is.parked}, ${is['compensating parked']}) then 'parked' when r.state < ${is.completed} then 'compensating'
    when ${ended(is.completed)} then 'completed' when ${ended(is.failed)} then 'failed' when ${ended(is.terminated)} then 'terminated'
    when run_jsonb(r.head)->>'reason' = 'timed-out' then 'timed-out' else 'cancelled' end as state,
  r.state < ${is.completed} as is_open,
  r.state in (${is.failing}, ${is['compensating failing']}) as is_failing,
  r.state > ${is.terminated} as has_unresolved,
  r.key, coalesce(r.tags, '{}') as tags, r.parent_name, r.parent_id,
  ${time('r.started_ms')} as started_at,
  ${time(`run_jsonb(r.head)->>'endMs'`)} as ended_at,
  case when r.state < ${is.completed} then ${time(`run_jsonb(r.head)->>'timerMs'`)} end as due_at,
  ${time('r.expires_ms')} as expires_at,
  run_jsonb(r.input) as input, run_jsonb(r.result) as result,
  coalesce(run_jsonb(r.head)->>'parked', run_jsonb(r.head)->>'error', run_jsonb(r.head)#>>'{bug,text}') as error
from runs r;

create view workflow_steps as
select r.name as workflow, r.id as run_id, s.n as position, s.step->>'name' as name, s.step->>'kind' as kind,
  case s.step->>'state' when 'done' then 'completed' when 'open' then 'running' else 'failed' end as state,
  (s.step->'attempts')::int as attempts,
  ${time(`s.step->>'atMs'`)} as started_at, ${time(`s.step->>'endMs'`)} as ended_at, ${time(`s.step->>'dueMs'`)} as due_at,
  run_jsonb(s.result) as result, s.step->>'error' as error,
  coalesce(s.step#>>'{undo,state}' = 'done', false) as is_compensated
from runs r, lateral (
  select distinct on (n) * from (
    select (p->'index')::int as n, 0 as age, p as step, p->>'result' as result from jsonb_array_elements(run_jsonb(r.pending)) p
    union all select n, 1, run_jsonb(step), result from run_steps where run = r.run
  ) versions order by n, age
) s
where s.step->'isInternal' is distinct from 'true';
${grantLikeKeys('workflow_runs, workflow_steps')}`
