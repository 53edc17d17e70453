// Shortcuts for a call that adds one keyed job and claims it, as each workflow does. Released migrations never change,
// and older clients refuse new ones, so these are patches to the released functions.
import { replacingOnce } from '../../../../../engines/postgres/sql/inlined-writes.ts'
import { bookkeeping } from './bookkeeping.ts'
import { claiming } from './claiming.ts'
import { directStart } from './direct-start.ts'
import { running } from './running.ts'
import { is } from './tables.ts'

const waiting = `q.counts[${is.waiting}] + q.counts[${is.keyed}]`

/** Redefines a function of the `released` SQL so that it begins with these statements. */
function beginningWith(released: string, name: string, statements: string): string {
  const from = released.indexOf(`function ${name}(`)
  const definition = released.slice(from, released.indexOf('end $$;', from))
  const sql = `create or replace ${definition.replace('\nbegin\n', `\nbegin${statements}\n`)}end $$;`
  return replacingOnce(name, 'Has a shortcut for lone jobs', sql)
}

/** Work that is already claimed is not announced. Each worker would answer with an empty claim. */
const quietClaim = `
  if q.token > p_before.token and ${waiting} = 0 and q.head_rank[${is.delayed}] = p_before.head_rank[${is.delayed}] then
    q.work_notices := p_before.work_notices;
  end if;`

/** After the last waiting job there is nothing to look for. */
const lastPick = `
  p_most := least(p_most, ${waiting});`

/** A lane has a row only while its jobs wait. So without waiting jobs, the rows of these lanes go, and none is woken. */
const emptyLanes = `
  if q.counts[${is.keyed}] = 0 then
    delete from job_lanes where lane = any(array(select lane from unnest(p_moves)));
    q.tick := q.tick + cardinality(p_moves);
    return;
  end if;`

export const loneJobs = (): string =>
  beginningWith(running, 'apply_steps', directStart) +
  beginningWith(running, 'save_queue', quietClaim) +
  beginningWith(claiming, 'pick_in_turns', lastPick) +
  beginningWith(bookkeeping, 'record_lanes', emptyLanes)
