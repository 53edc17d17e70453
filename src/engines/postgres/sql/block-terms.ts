// SQL that the migrations of several blocks share.

/** Table settings. With autovacuum's defaults, a fifth of a large table could be dead rows. */
export const oftenVacuumed = 'autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_cost_limit = 2000'

/** Settings for functions that clients call. Our tables change faster than their statistics, so plans are forced. */
export const entrySettings = `set search_path from current set plan_cache_mode = force_generic_plan set jit = off
set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off`

export const nowMs = `floor(date_part('epoch', clock_timestamp()) * 1000)::bigint`

export const commitDurably = `if current_setting('synchronous_commit') = 'off' then perform set_config('synchronous_commit', 'on', true); end if;`

/** Gives each role the privileges that it has on the store's keys. */
export const grantLikeKeys = (tables: string): string => `do $$
declare v_grant record;
begin
  for v_grant in
    select a.privilege_type, case a.grantee when 0 then 'public' else a.grantee::regrole::text end as role
    from pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a where c.oid = 'keys'::regclass
  loop
    execute format('grant %s on ${tables} to %s',
      v_grant.privilege_type, v_grant.role);
  end loop;
end $$;`

/** The name of a setting that is on in a user's transaction whose commit takes the store's lock. */
export const locksStore = `'althing.locks_' || md5(current_schema())`
