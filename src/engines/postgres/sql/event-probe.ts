/** Whether the optional function exists, and this role may call it. */
export const canProbeEvents = (schema: string): string =>
  `has_function_privilege(to_regproc('${schema}.has_events'), 'execute')`

/**
 * Whether a key in the spans has changed after a revision. Planning the full history query costs far more than this answer.
 * It is a function so that its cached plan uses the index even if it was made while the table was small.
 */
export const eventProbe = (schema: string): string => `
do $patch$ begin
  if to_regproc('${schema}.has_events') is not null then return; end if;
  if not (select pg_has_role(relowner, 'usage') from pg_class where oid = '${schema}.keys'::regclass) then return; end if;
  create function ${schema}.has_events(p_after bigint, p_lows bytea[], p_highs bytea[]) returns boolean language plpgsql stable
  set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
  begin
    return exists (
      select from (select key from ${schema}.history where revision > p_after order by revision, key offset 0) h
      where exists (select from unnest(p_lows, p_highs) s(low, high) where h.key >= s.low and h.key < s.high offset 0));
  end $$;
end $patch$;`
