/** A SQL condition: `key` is in a span. `bounds` is a sorted array in which the spans' starts and ends alternate. */
export const isInSpans = (key: string, bounds: string): string => `width_bucket(${key}, ${bounds}) % 2 <> 0`

/**
 * The SQL function that reads the spans' events after a revision. If they exceed `p_bytes`, a row without a key
 * follows the last that fits. Planning this as a query would cost more than running it. A function caches its plans,
 * and its settings make them use the right indexes even if the table was small at the time.
 */
export const readHistory = (schema: string): string => `
  create function ${schema}.read_history(p_after bigint, p_bounds bytea[], p_events bigint, p_bytes bigint, p_previous boolean)
  returns table (
    revision bigint, key bytea, create_revision bigint, version bigint, lease bigint, value bytea,
    old_mod bigint, old_create bigint, old_version bigint, old_lease bigint, old_value bytea
  ) language plpgsql stable rows 10
  set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
  begin
    for revision, key, create_revision, version, lease, value in
      select h.revision, h.key, h.create_revision, h.version, h.lease, h.value from ${schema}.history h
      where h.revision > p_after and ${isInSpans('h.key', 'p_bounds')} order by h.revision, h.key limit p_events
    loop
      if p_bytes <= 0 then
        key := null; value := null; old_value := null;
        return next;
        return;
      end if;
      p_bytes := p_bytes - octet_length(key) - coalesce(octet_length(value), 0);
      if p_previous then
        select o.revision, o.create_revision, o.version, o.lease, o.value into old_mod, old_create, old_version, old_lease, old_value
        from ${schema}.history o where o.key >= read_history.key and (o.key, o.revision) < (read_history.key, read_history.revision)
        order by o.key desc, o.revision desc limit 1;
      end if;
      return next;
    end loop;
  end $$;`
