import { cachedPlans } from './flush-marks.ts'
import { versionAt } from './flushed-reads.ts'
import { queueKeys } from './inlined-writes.ts'

const columns = 'key, value, create_revision, mod_revision, version, lease'
const inRange = 'key >= p_from and key < p_end'

/** The SQL functions for range reads that stop at their limit, alone and in transactions. */
export const pagedReads = (schema: string): string => readPage(schema) + pageReply(schema)

/**
 * Creates `read_page`, which returns the keys of a page, and then one row without a key that has `count` and `more`.
 * It reads at the revision `p_at` if that is set. Otherwise it reads at the flush mark (the newest durable revision)
 * if `p_is_flushed`, or else what the transaction sees. A `p_limit` of 0 only counts, and null means no limit. Each
 * key uses its size plus 32 bytes of the budget `p_bytes`. `guard` is SQL that runs first.
 */
export const readPage = (schema: string, guard = ''): string => `
  create function read_page(
    p_from bytea, p_end bytea, p_limit bigint, p_bytes bigint, p_keys_only boolean,
    p_descending boolean, p_skip_count boolean, p_at bigint, p_is_flushed boolean
  ) returns table (
    newest bigint, compacted bigint, count bigint, more boolean,
    key bytea, value bytea, create_revision bigint, mod_revision bigint, version bigint, lease bigint
  ) language plpgsql stable ${cachedPlans} as $$
  #variable_conflict use_column
  declare
    v_rows bigint := least(p_limit, p_bytes / 32) + 1;
    v_shown bigint := 0;
    v_more boolean := false;
    v_flushed bigint; v_head bigint; v_compacted bigint;
  begin${guard}
    if p_is_flushed then
      select revision, compact_revision, ${schema}.flushed_revision() into v_head, v_compacted, v_flushed
      from ${schema}.store_head order by era desc limit 1;
      p_at := nullif(p_at, v_flushed);
    end if;
    if p_limit = 0 then null;
    elsif p_descending then ${pageRows(schema, 'desc')}
    else ${pageRows(schema, 'asc')}
    end if;
    if p_limit is distinct from 0 and (p_skip_count or not v_more) then count := v_shown;
    elsif p_at is not null then
      count := (select count(*) from (
        select distinct on (key) version from ${schema}.history where ${inRange} and revision <= p_at order by key desc, revision desc
      ) h where version > 0);
    elsif p_is_flushed then count := ${schema}.flushed_count(p_from, p_end, v_flushed, v_compacted);
    else count := (select count(*) from ${schema}.keys where ${inRange});
    end if;
    newest := v_flushed; compacted := v_compacted; more := v_more; key := null; value := null;
    return next;
  end $$;`

/** The loop that returns a page's rows, from one of three sources: the history, the flush mark or the current keys. */
function pageRows(schema: string, direction: 'asc' | 'desc'): string {
  const order = `order by key ${direction}`
  const show = (rows: string): string => `
      for ${columns} in ${rows} limit v_rows loop
        if p_keys_only then value := ''; end if;
        p_bytes := p_bytes - octet_length(key) - octet_length(value) - 32;
        v_more := p_bytes < 0 or v_shown + 1 = v_rows;
        exit when v_more;
        v_shown := v_shown + 1;
        return next;
      end loop;`
  const current = `select * from ${schema}.keys where ${inRange}`
  const flushed = `(${current} and mod_revision <= v_flushed ${order} limit v_rows) union all
        (select ${columns} from ${schema}.changed_keys(v_flushed, p_from, p_end) where version > 0 ${order}) ${order}`
  // This query jumps from key to key, so a key with many versions costs no more than others.
  const firstKey = (where: string): string =>
    `(select key from ${schema}.history where ${where} ${order} limit 1)`
  const rest = direction === 'asc' ? 'key > w.found and key < p_end' : 'key >= p_from and key < w.found'
  const older = `with recursive w(found) as (${firstKey(inRange)} union all select ${firstKey(rest)} from w where w.found is not null)
        select k.* from w, lateral (${versionAt(schema, 'w.found', 'p_at')}) k`
  return `
      if p_at is not null then ${show(older)}
      elsif v_flushed < v_head then ${show(flushed)}
      else ${show(`${current} ${order}`)}
      end if;`
}

/** Replaces `range_reply`, except for single keys of queues. Their migration redefines it to show jobs as keys. */
const pageReply = (schema: string): string => `
  create function page_reply(p_is_flushed boolean, p_range jsonb, p_budget bigint) returns jsonb language plpgsql stable
  set plan_cache_mode = force_generic_plan as $$
  begin
    if not p_is_flushed and starts_with(p_range->>'from', '${queueKeys}') and p_range->>'end' = (p_range->>'from') || '00' then
      return ${schema}.range_reply(p_range, p_budget);
    end if;
    return (
      select jsonb_build_object('count', max(count), 'more', bool_or(more),
        'kvs', coalesce(jsonb_agg(
          jsonb_build_array(encode(key, 'hex'), encode(value, 'hex'), create_revision, mod_revision, version, lease)
        ) filter (where key is not null), '[]'),
        'bytes', coalesce(sum(octet_length(key) + octet_length(value) + 32), 0))
      from ${schema}.read_page(
        decode(p_range->>'from', 'hex'), decode(p_range->>'end', 'hex'),
        case when p_range ? 'countOnly' then 0 else nullif((p_range->>'limit')::bigint, 0) end, greatest(p_budget, 0),
        p_range ? 'keysOnly', p_range ? 'descending', p_range ? 'skipCount', (p_range->>'at')::bigint, p_is_flushed)
    );
  end $$;`
