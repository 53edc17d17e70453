import type { Migration } from '../migration-sql.ts'
import { hasFunction } from './catalog.ts'
import { asOwner } from './flush-marks.ts'

/**
 * A script that grants table by table misses the views `meta` and `leases`. So `grant_views` copies their tables'
 * grants to them. Any role may call it: with `security_invoker`, a view allows only what its table allows. A grant to
 * `public` would not do, because a client takes every role that may update `meta` for a writer.
 */
export const viewGrants = (schema: string): Migration => ({
  name: 'grants on views',
  isApplied: `current_setting('server_version_num')::int < 150000 or ${hasFunction(schema, 'grant_views')}`,
  sql: `alter view meta set (security_invoker = true);
  alter view leases set (security_invoker = true);
  create function grant_views() returns void language plpgsql ${asOwner} as $$
  begin
    perform pg_advisory_xact_lock(hashtextextended('${schema}_patch', 0));
    execute array_to_string(array(
      select format('grant %s on %I to %s', privilege_type, v.relname, case grantee when 0 then 'public' else grantee::regrole::text end)
      from pg_class v, pg_class t, aclexplode(coalesce(t.relacl, acldefault('r', t.relowner)))
      where (v.oid, t.oid) in (('meta'::regclass, 'store_head'::regclass), ('leases'::regclass, 'store_leases'::regclass))
        and 'security_invoker=true' = any(v.reloptions) and privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')), '; ');
  end $$;`,
})
