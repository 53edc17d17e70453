// The SQL view `queue_jobs`, a public interface: see `docs/engines/postgres-workflows.md`. Columns may be added at
// the end, and never change. It is installed with the views of workflow runs, and uses their `run_jsonb`.
// A job's `name` is `QUEUE_NUMBER/ID`, its `lane` is `QUEUE_NUMBER/KEY`, and its `line` is `QUEUE_NUMBER * 16 +
// state`. Its `body` is a line of JSON, the header, followed by its data.
// A view on the tables themselves would keep `pg_restore --clean` of an older dump from dropping them. So the view
// reads them through a function, which the planner inlines.
import { grantLikeKeys } from '../../../../../engines/postgres/sql/block-terms.ts'
import { is } from './tables.ts'

const time = (ms: string): string => `to_timestamp((${ms})::float8 / 1000)`

export const jobView = (schema: string): string => {
  const note = `${schema}.job_jsonb(j.note)`
  const header = `${schema}.job_jsonb(split_part(j.body, chr(10), 1))`
  const name = (text: string): string => `${schema}.job_unescaped(${text})`
  return `
-- Decodes a percent-encoded name. Text cannot hold NUL, so that becomes U+FFFD.
create function job_unescaped(p_text text) returns text language sql immutable strict parallel safe as $$
  select case when strpos(p_text, '%') = 0 then p_text else (
    select convert_from(string_agg(case length(m[1]) when 1 then convert_to(m[1], 'UTF8') else decode(substr(m[1], 2), 'hex') end, '' order by n), 'UTF8')
    from regexp_matches(replace(p_text, '%00', '%EF%BF%BD'), '%[0-9A-F]{2}|.', 'g') with ordinality parts(m, n)) end
$$;

-- One malformed job must not fail every query.
create function job_jsonb(p_text text) returns jsonb language plpgsql immutable as $$
begin
  return ${schema}.run_jsonb(p_text);
exception when data_exception then
  return to_jsonb(p_text);
end $$;

create function job_rows() returns table (
  queue text, id text, state text, key text, priority int, attempts int,
  added_at timestamptz, due_at timestamptz, started_at timestamptz, ended_at timestamptz,
  data jsonb, result jsonb, progress jsonb, error text
) language sql stable as $$
  select ${name('q.name')} collate "default", ${name(`split_part(j.name, '/', 2)`)} collate "default",
    case j.state when ${is.active} then 'active' when ${is.completed} then 'completed' when ${is.cancelled} then 'cancelled' when ${is.dead} then 'dead'
      when ${is.blocked} then case when ${time(`${header}->>'notBeforeMs'`)} > now() then 'delayed' else 'waiting' end
      else case when j.attempts > 0 or j.state = ${is.delayed} and j.note <> '' and ${note} ? 'failure' then 'retrying'
        when ${time('j.at_ms')} > now() then 'delayed' else 'waiting' end end,
    ${name(`split_part(j.lane, '/', 2)`)} collate "default", j.priority, (j.attempts - coalesce((${note}->>'uncounted')::int, 0))::int,
    ${time(`${header}->>'atMs'`)},
    case when j.state = ${is.delayed} then ${time('j.at_ms')} end,
    case when j.state = ${is.active} then ${time('j.at_ms')} end,
    case when j.state between ${is.completed} and ${is.dead} then ${time('j.at_ms')} end,
    ${schema}.job_jsonb(substr(j.body, strpos(j.body, chr(10)) + 1)), ${note}->'result', ${note}->'progress', ${note}#>>'{failure,message}'
  from ${schema}.job_queues q join ${schema}.jobs j on j.line between q.number * 16 + ${is.waiting} and q.number * 16 + ${is.keyed}
$$;

create view queue_jobs as select * from job_rows();
${grantLikeKeys('queue_jobs')}`
}
