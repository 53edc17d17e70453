import { entrySettings } from '../../../../../engines/postgres/sql/block-terms.ts'
import { editFunction } from '../../../../../engines/postgres/sql/edit-function.ts'
import { byIndex } from '../../../../../engines/postgres/sql/flush-marks.ts'
import { quietWhenLate } from '../../../../../engines/postgres/sql/shared-syncs.ts'
import { isSession } from './hot-rows.ts'

const tokenSource = ['(select revision from meta where id = 1)', 'newest_revision()'] as const

/**
 * Calls that write store keys also let go of their locks before the flush. Every flush of the queue therefore moves the store's
 * mark: a worker that gets a job must see the keys that were written with it.
 */
export const lateCalls = (schema: string): string => {
  const syncing = [
    `update ${schema}.job_sessions set synced = greatest(synced, p_sequence) where client = p_client;`,
    `v_is_durable := ${schema}.mark_synced(p_client, p_sequence);`,
  ] as const
  return `
  create function mark_synced(p_client uuid, p_sequence bigint) returns boolean language plpgsql set search_path from current ${byIndex} as $$
  begin
    update job_sessions set synced = greatest(synced, p_sequence) where ${isSession('p_client')};
    return mark_store_flushed();
  end $$;

  create or replace function await_writer(p_name text) returns void language plpgsql ${entrySettings} as $$
  declare q record;
  begin
    select writer, writer_sequence into q from queue_row(p_name);
    update job_sessions set synced = q.writer_sequence where ${isSession('q.writer')} and synced < q.writer_sequence;
    if found then perform commit_durably(), mark_store_flushed(); end if;
  end $$;
  ${editFunction('read_jobs', ['perform await_writer(p_name);', 'perform await_writer(p_name); else perform mark_store_flushed();'])}
  ${editFunction('admit_step', quietWhenLate(schema))}
  ${editFunction('apply_steps', quietWhenLate(schema))}
  ${editFunction('start_jobs', tokenSource)}
  ${editFunction('apply_plain_call', tokenSource, [`'off', true); end if;`, `'off', true); elsif p_ended is not null or p_worker is not null then v_is_alone := mark_store_flushed(); end if;`])}
  ${editFunction(
    'apply_call',
    [',\n      synced = case when p_has_txn then p_sequence else synced end', ''],
    [
      'Readers of the store wait for no writer, so its changes are durable before they are visible.',
      'With a txn, run_jobs does this.',
    ],
  )}
  ${editFunction('run_plain_jobs', syncing)}
  ${editFunction(
    'run_jobs',
    syncing,
    ['declare', 'declare\n  v_from bigint;\n  v_to bigint;'],
    ['  answer := ', `  if p_has_txn then v_from := ${schema}.begin_late_write(); end if;\n  answer := `],
    [
      `  if current_setting('synchronous_commit') = 'off' or p_is_in_doubt and answer is not null then
    commit;`,
      `  if p_has_txn and answer is not null then v_to := ${schema}.end_late_write(); end if;
  if current_setting('synchronous_commit') = 'off' or p_is_in_doubt and answer is not null then
    commit;
    if v_to > v_from and ${schema}.announce(v_from, v_to) then commit; end if;`,
    ],
  )}`
}
