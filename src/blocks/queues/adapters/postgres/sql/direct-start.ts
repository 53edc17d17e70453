// A fast path for starting a workflow on an idle queue: one call adds a keyed job and claims it. The call's steps
// are, counted from the end: the claim (-1), the add with its store transaction (-2), and perhaps a removal (-3).
// `q` is the queue's locked row. A lane is the jobs of one key. `tables.ts` has the columns.
import { storeLimits } from '../../../../../core/contracts/store.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'
import { enter } from './plain-calls.ts'
import { is, jobJson, never } from './tables.ts'

const isQueueIdle = `q.counts[${is.waiting}] + q.counts[${is.keyed}] + q.starting = 0 and q.dropped_ms is null and not q.is_paused
      and q.held_until_ms <= p_now and q.head_rank[${is.delayed}] > p_now and q.limits <@ '{"perKey": {"concurrency": 1}}'`

/** SQL that removes the worker's previous job. `v_end` is `[id, delivery, version or -1, event]`. */
const removal = `
      delete from jobs where name = concat(q.number, '/', v_end->>0) and state = ${is.active} and delivery = (v_end->1)::bigint
        and (v_end->2)::bigint in (version, -1) returning array[concat_ws('/', v_end->>0, '${is.active}/${is.none}', attempts, v_end->>3)] into v_events;
      reply := '[null],';
      if found then
        reply := concat('[[', q.tick, ',null]],');
        q.counts[${is.active}] := q.counts[${is.active}] - 1;
        q.completed := q.completed + 1;
      end if;`

// The start of `apply_steps` for the calls that `isDirectStart` accepts. If the claim is sure to get the new job, the
// job is inserted as active and never joins a lane. Otherwise nothing changes, and the general code runs.
export const directStart = (marks: Marks): string => `
  if p_steps->-1 ? 'isDirectStart' then <<direct>> declare
    v_job jsonb := p_steps#>'{-2,commands,0,jobs,0}';
    v_end jsonb := p_steps#>'{-3,commands,0,changes,0}';
    v_worker text := p_steps#>>'{-1,commands,0,worker}';
    v_id text := v_job->>'id';
    v_name text;
    v_lane text;
    v_events text[];
    v_meta meta;
    v_txn jsonb;
  begin
    q := queues[1];
    exit direct when (${isQueueIdle}) is not true;
    v_name := concat(q.number, '/', v_id);
    v_lane := concat(q.number, '/', v_job->>'key');
    -- Read the store's revision, provided that the id is free and no job of this key is in the way.
    select * into v_meta from meta where id = 1 and not exists (select from jobs where name = v_name) and not exists (
      select from jobs where lane = v_lane and (state in (${is.keyed}, ${is.active}) or state = ${is.delayed} and attempts > 0));
    exit direct when not found;
    v_txn := apply_txn(p_steps#>'{-2,txn}', v_meta, ${storeLimits.rangeReplyBytesMax});
    exit direct when not v_txn @> '{"succeeded": true}';
    if (v_txn->'revision')::bigint > v_meta.revision then
      update meta set revision = revision + 1 where id = 1 returning revision into v_meta.revision;
      perform ${marks.notify}('althing_' || current_schema(), '');
    end if;
    if v_end is not null then${removal}
    end if;
    -- Record what an add and a claim would have: two ticks, two events and their replies.
    q.tick := q.tick + 2;
    q.added := q.added + 1;
    q.token := greatest(q.token, v_meta.revision) + 1;${enter(is.active, '1', '0', 'q.tick')}
    insert into jobs as j values (line_of(q.number, ${is.active}), 0, q.tick, q.tick, q.tick, p_now, q.token, 0, 1, 0, ${is.active}, null, false,
      v_name, v_lane, v_worker, '', v_job->>'body') returning concat(to_json(concat(q.name, '/', q.token)), ':[', ${jobJson}, ']') into claimed;
    if p_steps#>'{-1,commands,0}' ? 'wantsOffers' then q := set_idle(q, v_worker, p_steps#>'{-1,commands,0,most}' > '1'); end if;
    queues[1] := record_events(q, v_events || array[v_id || '/${is.none}/${is.keyed}/0', concat(v_id, '/${is.keyed}/${is.active}/1/', v_worker)]);
    claims := array[[1, q.number, q.token]];
    reply := concat(reply, '[[]],[', json_build_array(q.token, false, nullif(q.head_rank[${is.delayed}], ${never}) - p_now, idle_place(q.idle, v_worker), q.meta = '{}'), ']');
    return;
  end; end if;`
