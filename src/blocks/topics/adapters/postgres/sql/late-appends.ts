// The SQL that lets appends to topics share syncs, as the store's writes do. A "late" write releases its locks before
// it is flushed. Readers of every release stop at the partition's flush mark, so they see only durable messages.
// The table `flushed` holds the marks: `scope` is a partition's id, and `position` the offset up to which it is
// durable. The triggers below move the mark for ordinary writes, and the two procedures do so after a late one.
import { ownTablesOnly } from '../../../../../engines/postgres/sql/commit-triggers.ts'
import { asOwner, byIndexHere, isLate, lateWrite } from '../../../../../engines/postgres/sql/flush-marks.ts'
import { endLateWrite } from '../../../../../engines/postgres/sql/shared-syncs.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'

/** Makes a lookup of one partition begin at its newest version. */
export const newestPartition = (condition: string): string =>
  `${condition} and log_partitions.high >= (select n.high from log_partitions n where ${condition} order by n.high desc limit 1)`

// Each append rewrites the rows of its partition and producer, and a long snapshot keeps all their versions. With the
// offset in their keys, a lookup skips the old ones. The locks of the topic and the partition keep the rows unique.
const newestRows = `
  lock table log_partitions, log_producers;
  alter table log_producers drop constraint if exists log_producers_part_fkey, drop constraint log_producers_pkey,
    add primary key (part, id, low), reset (fillfactor);
  alter table log_partitions drop constraint log_partitions_pkey, drop constraint if exists log_partitions_topic_number_key,
    add primary key (id, high), reset (fillfactor);
  create index log_partitions_by_topic on log_partitions (topic, number, high);`

const markChange = `
  create or replace function log_mark_change() returns trigger language plpgsql ${asOwner} as $$
  begin
    ${ownTablesOnly}
    if tg_op = 'DELETE' then
      delete from flushed where scope = old.id;
      delete from log_producers where part = old.id;
    elsif tg_op = 'INSERT' then insert into flushed (scope, position) values (new.id, new.high);
    -- An event becomes readable together with its stream's head.
    elsif tg_name = 'events_are_marked' then
      insert into flushed (scope, position, needs) values (new.id, new.high, newest_revision()) on conflict do nothing;
    elsif new.high > flushed_position(new.id) then perform mark_flushed(new.high, new.id), flush_seen(newest_revision());
    end if;
    return null;
  end $$;`

export const partitionMarks = `${newestRows}
  -- Marks of earlier tables of the same name must not count.
  delete from flushed where scope > 0;
  insert into flushed (scope, position) select id, high from log_partitions;
${markChange}
  create trigger change_is_marked after insert or update or delete on log_partitions
    for each row when (not ${isLate}) execute function log_mark_change();
  create constraint trigger events_are_marked after update on log_partitions initially deferred
    for each row when (current_setting(${lateWrite}, true) = 'store') execute function log_mark_change();`

export const flushedPartition = (marks: Marks): string => `
  create function log_flushed(p log_partitions) returns log_partitions language plpgsql stable as $$
  declare v_mark bigint := ${marks.position('p.id')};
  begin
    if v_mark < p.high then
      p.high := v_mark;
      p.stable := least(p.stable, v_mark);
      p.open := (select coalesce(jsonb_object_agg(key, value), '{}') from jsonb_each(p.open) where (value->1)::bigint < v_mark);
    end if;
    return p;
  end $$;`

export const lateAppends = (schema: string): string => `${markChange}

  create procedure log_late_events(p_appends jsonb, inout reply text) language plpgsql as $$
  declare v_from bigint := ${schema}.begin_late_write(); v_to bigint; v_done boolean;
  begin
    reply := ${schema}.log_events(p_appends);
    if not ${isLate} then return; end if;${endLateWrite(schema)}
  end $$;

  create procedure log_late_append(text, bigint, int, bytea, boolean, text, bigint, bigint, bigint, bigint, bigint, inout reply text)
  language plpgsql as $$
  declare v_void text := set_config(${lateWrite}, 'log', true); v_id bigint; v_high bigint;
  begin
    reply := ${schema}.log_append($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11);
    if reply is null or not ${isLate} then return; end if;
    v_void := concat(set_config('synchronous_commit', 'off', true), ${byIndexHere});
    select id, high into v_id, v_high from ${schema}.log_partitions where topic = $1 and number = $2 order by high desc limit 1;
    commit;
    v_void := concat(${schema}.mark_flushed(v_high, v_id), ${schema}.mark_store_flushed());
  end $$;`
