// SQL functions that read the store as of its flush mark: the newest revision that is known to be durable.
// `keys` has the current rows, `history` each version (0 is a deletion), and `store_head` the newest revision in its
// row with the highest `era`. Each key of a reply uses its size plus 32 bytes of the budget `p_bytes`.

// SQL functions that read the store as of its flush mark: the newest revision that is known to be durable.
import { entrySettings } from './block-terms.ts'
import { byIndex, cachedPlans } from './flush-marks.ts'
import { isInSpans } from './read-history.ts'
import { comparesHold, rangeReply } from './reading.ts'

/** After waiting this long for a flush, a watch leaves the rest to its next poll. */
const maxWait = `interval '500 milliseconds'`

/** A query for the row that `key` had at a revision, if any. The condition's form makes the planner use the index. */
export const versionAt = (schema: string, key: string, revision: string): string => `select * from (
        select o.key, o.value, o.create_revision, o.revision as mod_revision, o.version, o.lease from ${schema}.history o
        where o.key >= ${key} and (o.key, o.revision) <= (${key}, ${revision}) order by o.key desc, o.revision desc limit 1
      ) v where v.version > 0`

/** Like `versionAt`, but takes the current row if it has not changed since that revision. */
const keyAt = (schema: string, key: string, revision: string): string =>
  `select * from ${schema}.keys n where n.key = ${key} and n.mod_revision <= ${revision} union all ${versionAt(schema, key, revision)} limit 1`

/** Creates the functions. A key that has changed since the mark is read from the history, so no read waits. */
export const flushedReads = (schema: string): string => `
  create function flushed_meta(out id smallint, out revision bigint, out compact_revision bigint, out next_lease bigint)
  language plpgsql stable ${byIndex} as $$
  begin
    select h.id, ${schema}.flushed_revision(), h.compact_revision, h.next_lease into id, revision, compact_revision, next_lease
    from ${schema}.store_head h order by era desc limit 1;
  end $$;

  create function flushed_key(p_key bytea) returns setof keys language plpgsql stable rows 1 ${entrySettings} as $$
  declare v_at bigint := flushed_revision();
  begin return query ${keyAt(schema, 'p_key', 'v_at')}; end $$;

${flushedGets(schema)}

  -- One row for each key of a range that has changed after a revision: its version then, or nulls, and whether it exists now.
  create function changed_keys(p_at bigint, p_from bytea, p_end bytea) returns table (
    key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, lease bigint, exists_now boolean
  ) language plpgsql stable rows 1 ${entrySettings} as $$
  begin
    return query select k.*, exists (select from keys n where n.key = c.key)
    from (select distinct h.key from (
      select l.key from history l where l.revision > p_at order by l.revision offset 0
    ) h where h.key >= p_from and h.key < p_end) c
    left join lateral (${versionAt(schema, 'c.key', 'p_at')}) k on true;
  end $$;

  -- A notice precedes its flush. So a watch waits for the changes that concern it, and learns how far it may read.
  create function await_flush(p_flushed bigint, p_newest bigint, p_bounds bytea[]) returns bigint language plpgsql ${entrySettings} as $$
  declare
    v_awaited bigint;
    v_start timestamptz := clock_timestamp();
  begin
    select revision into v_awaited from history
    where revision > p_flushed and revision <= p_newest and ${isInSpans('key', 'p_bounds')} order by revision desc limit 1;
    if not found then return p_flushed; end if;
    while flushed_revision() < v_awaited and clock_timestamp() < v_start + ${maxWait} loop
      perform pg_sleep(greatest(0.0009, date_part('epoch', clock_timestamp() - v_start) / 6));
    end loop;
    return least(flushed_revision(), p_newest);
  end $$;
${flushedPage(schema, 'first', 'key')}${flushedPage(schema, 'last', 'key desc')}${flushedTxn(schema)}`

/** The function that reads single keys. `guard` is SQL that runs first. */
export const flushedGets = (schema: string, guard = ''): string => `\
  -- The columns are those of get-batches.ts.
  create function flushed_gets(p_keys bytea[]) returns table (numbers text, value bytea)
  language plpgsql stable ${cachedPlans} as $$
  declare v_at bigint := (select position from ${schema}.flushed where scope = 0 order by position desc limit 1);
  begin${guard}
    return query select concat_ws(' ', v_at, k.create_revision, k.mod_revision, k.version, k.lease), k.value
    from unnest(p_keys) with ordinality w(wanted, place) left join lateral (${keyAt(schema, 'w.wanted', 'v_at')}) k on true order by w.place;
  end $$;`

/** The function that reads a range from one end, for `range-query.ts`. An empty page is one row without a key. */
const flushedPage = (schema: string, end: string, order: string): string => `
  create function flushed_${end}(p_from bytea, p_end bytea, p_limit bigint, p_bytes bigint, p_keys_only boolean) returns table (
    newest bigint, count bigint, key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, lease bigint
  ) language plpgsql stable ${cachedPlans} as $$
  #variable_conflict use_column
  declare v_is_empty boolean := true; v_is_behind boolean;
  begin
    newest := ${schema}.flushed_revision();
    v_is_behind := newest < ${schema}.newest_revision();
    count := (select count(*) from ${schema}.keys where key >= p_from and key < p_end);
    if v_is_behind then
      count := count + (select count(key) - count(*) filter (where exists_now) from ${schema}.changed_keys(newest, p_from, p_end));
    end if;
    if count = 0 or p_limit = 0 then return next; return; end if;
    for key, value, create_revision, mod_revision, version, lease in
      (select * from ${schema}.keys where key >= p_from and key < p_end and mod_revision <= newest order by ${order})
      union all (select key, value, create_revision, mod_revision, version, lease
        from ${schema}.changed_keys(newest, p_from, p_end) where v_is_behind and version > 0 order by ${order})
      order by ${order} limit p_limit
    loop
      if p_keys_only then value := ''; end if;
      p_bytes := p_bytes - octet_length(key) - octet_length(value) - 32;
      exit when p_bytes < 0;
      v_is_empty := false;
      return next;
    end loop;
    if v_is_empty then key := null; value := null; return next; end if;
  end $$;`

/** The parts of `flushed_read_txn`. `flushed_range_reply` is unused, but `pg_restore --clean` expects to drop it. */
function flushedTxn(schema: string): string {
  const at = `(select ${schema}.flushed_revision())`
  const changed = `
    union all select c.key, c.value, c.create_revision, c.mod_revision, c.version, c.lease
    from ${schema}.changed_keys(${at}, v_from, v_end) c where v_at is null and c.version > 0`
  return comparesHold(schema, '', true) + rangeReply(schema, changed, true)
}
