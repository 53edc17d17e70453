import type { Migration } from '../migration-sql.ts'
import { hasFunction } from './catalog.ts'
import { asOwner } from './flush-marks.ts'

/**
 * Logical replication copies rows but not sequences, so a new queue or partition would get the number of an old one.
 * This migration adds a trigger that moves a column's sequence past the table's rows before an insert. For a `busy`
 * table, whose column has no index, the trigger checks only while the sequence is unused.
 */
export function sequenceCatchUp(
  schema: string,
  table: string,
  column: string,
  kind: 'indexed' | 'needs-index' | 'busy',
): Migration {
  const sequence = `'${table}_${column}_seq'`
  const last = `coalesce(pg_sequence_last_value(${sequence}), 0)`
  const sql = `
  ${kind === 'needs-index' ? `create index ${table}_by_${column} on ${table} (${column});` : ''}
  create function catch_up_${table}() returns trigger language plpgsql ${asOwner} as $$
  declare v_max bigint;
  begin
    ${kind === 'busy' ? `if ${last} > 0 then return null; end if;` : ''}
    select max(${column}) into v_max from ${table};
    -- Only one session may set it. The others wait for that, and not for the end of its transaction.
    while v_max > ${last} loop
      if not pg_try_advisory_xact_lock(hashtextextended('${schema}.${table}', 0)) then perform pg_sleep(0.001);
      elsif v_max > ${last} then perform setval(${sequence}, v_max);
      end if;
    end loop;
    return null;
  end $$;
  create trigger catch_up before insert on ${table} execute function catch_up_${table}();`
  return { name: `sequence of ${table}`, isApplied: hasFunction(schema, `catch_up_${table}`), sql }
}
