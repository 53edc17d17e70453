// The SQL that raises a store's format level, so that its runs live in tables. Triggers on the table `keys` then refuse
// older releases, which would still read and write runs as keys.
import { migrationKey } from '../../../../../core/contracts/seals.ts'
import {
  formatLevelKey,
  newestFormatLevel,
  operatorPrefixes,
} from '../../../../../core/contracts/format-level.ts'
import { hexOf } from '../../../../../engines/postgres/command-json.ts'
import { levelVersionBase } from '../../../../../engines/postgres/migration-sql.ts'
import type { Place } from '../../../../../engines/postgres/place.ts'
import { commitDurably } from '../../../../../engines/postgres/sql/block-terms.ts'
import { asOwner } from '../../../../../engines/postgres/sql/flush-marks.ts'
import { refusingOlderReads } from '../../../../../engines/postgres/sql/older-reads.ts'
import { queuesPrefix } from '../../../../queues/queue-keys.ts'
import { firstReleaseWithTables } from '../../../migrations/upgrade-run.ts'
import { keys, transactionsPrefix } from '../../keys/run-keys.ts'
import { lockStore } from './committing.ts'
import { dataTables } from './tables.ts'

const bytes = (text: string): string => `decode('${hexOf(text)}', 'hex')`
const startsWith = (key: string, prefix: string): string =>
  `${key} >= ${bytes(prefix)} and ${key} < ${bytes(`${prefix}\u00ff`)}`

const runQueues = `${queuesPrefix}transactions%2F`
const runKeys = [keys.open, keys.ended, keys.mail, keys.signals, keys.cancels]
const isOfRun = (key: string): string =>
  [keys.open, keys.ended, keys.index].map((prefix) => startsWith(key, prefix)).join(' or ')
const isOfApplication = `not (${operatorPrefixes.map((prefix) => startsWith('key', prefix)).join(' or ')})`

/** A SQL condition for the membership key of a worker or hook too old for tables. It would drop every run's job. */
const isOlderWorker = (
  row: string,
): string => `(case when encode(${row}.key, 'escape') ~ '^${runQueues}[^/]*/members/'
  then encode(${row}.value, 'escape') !~ '"althing":"(0[.]([6-9]|[1-9][0-9])|[1-9])' else false end)`

const refusal = `this store keeps its workflows in tables (format level ${newestFormatLevel}): use Althing ${firstReleaseWithTables} or later`

/** This text is only in the version of `refuse_older_release` that allows repairs, so a migration can detect that. */
export const repairMark = 'may be repaired'

export const refusingOlderWrites = (place: Place): string => `
create function refuse_older_release() returns trigger language plpgsql as $$
begin
  -- Deleting a wide range of keys must not lower the level.
  if tg_op = 'DELETE' then return null; end if;
  -- A run that has not moved yet ${repairMark}. Whoever moves it compares this key.
  if (${startsWith('new.key', keys.open)} or ${startsWith('new.key', keys.ended)})
    and exists (select from ${place.schema}.keys where key = new.key) then return new; end if;
  -- A migration into this store writes runs as keys, and moves them at its cut-over.
  if ${isOlderWorker('new')} or (${runKeys.map((prefix) => startsWith('new.key', prefix)).join(' or ')}) and not exists (
    select from ${place.schema}.keys where key = ${bytes(migrationKey)} and position('"role":"target"' in value) > 0
  ) then
    raise insufficient_privilege using message = '${refusal}';
  end if;
  return new;
end $$;`

/** `raise_format_level` switches a store to tables. It returns a `RaiseOutcome`. */
export const raising = (place: Place): string => `${refusingOlderWrites(place)}

-- An application's role may begin a new store on tables, although only their owner can add a trigger.
create function raise_format_level(p_only_if_new boolean) returns text language plpgsql ${asOwner} as $raise$
declare v_meta meta; v_is_used boolean; v_table text;
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'keys', 'insert') then
    raise insufficient_privilege using message = 'permission denied for table keys';
  end if;
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'runs', 'insert') then
    raise insufficient_privilege using message = 'permission denied for table runs';
  end if;
  perform set_config('lock_timeout', '10s', true);
  ${commitDurably}${lockStore(place)}
  if exists (select from keys where key = ${bytes(formatLevelKey)}) then return 'raised'; end if;
  if p_only_if_new then
    if exists (select from keys where ${isOfApplication}) or exists (select from history where ${isOfApplication}) then
      return 'used';
    end if;
    foreach v_table in array '{job_queues,job_staged,log_topics,blob_keys}'::text[] loop
      continue when to_regclass(v_table) is null;
      execute format('select exists (select from %I)', v_table) into v_is_used;
      if v_is_used then return 'used'; end if;
    end loop;
  end if;
  if exists (select from keys k where ${startsWith('k.key', runQueues)} and ${isOlderWorker('k')}) then return 'older-workers'; end if;
  -- A dump of level 1 that was restored over this store has left the tables as they were.
  ${dataTables.map((table) => `delete from ${table};`).join(' ')}
  create trigger older_releases before insert or update on keys for each row
    when (${startsWith('new.key', transactionsPrefix)} or ${startsWith('new.key', runQueues)}) execute function refuse_older_release();
  create trigger level_stays before delete on keys for each row
    when (old.key = ${bytes(formatLevelKey)}) execute function refuse_older_release();
  ${refusingOlderReads(place.schema, isOfRun, refusal)}
  insert into migrations (version, name) values (${levelVersionBase + newestFormatLevel}, 'format level ${newestFormatLevel}: workflows in tables');
  perform apply_txn(jsonb_build_object('compare', '[]'::jsonb, 'else', '[]'::jsonb, 'then', jsonb_build_array(jsonb_build_object(
    'op', 'put', 'from', '${hexOf(formatLevelKey)}', 'value', encode(convert_to(
      json_strip_nulls(json_build_object('level', ${newestFormatLevel}, 'isMoving', nullif(not p_only_if_new, false)))::text, 'UTF8'), 'hex')))), v_meta, 0);
  update meta set revision = revision + 1 where id = 1;
  perform notify_unless_late('${place.channel}', '');
  return 'raised';
end $raise$;
`
