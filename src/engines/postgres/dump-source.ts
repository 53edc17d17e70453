import type { World } from '../../core/contracts/world.ts'
import { withPrimary } from './open-postgres-store.ts'
import { postgresError } from './postgres-errors.ts'

/** How to call `pg_dump`. The password is in `env`, where other users cannot see it. */
export interface DumpCall {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

/** A connection that holds a snapshot of a store for `pg_dump`. */
export interface DumpSource {
  /** Takes the snapshot, which lasts until `close`. A second `DumpCall` saves any of our tables in other schemas. */
  snapshot(): Promise<readonly DumpCall[]>
  close(): Promise<void>
}

/** libpq refuses parameters that it does not know. */
const libpqParameters = /^(host|port|user|options|sslmode|sslcert|sslkey|sslrootcert)$/

/** A query for our tables in other schemas that this role can dump: those of steps, outboxes, inboxes and the like. */
const tablesOutside = (schema: string): string => `
select format('%s.%I', relnamespace::regnamespace, relname) as name from pg_class c
where relkind = 'r' and relpersistence <> 't' and relnamespace <> to_regnamespace('${schema}')
  and (relname = 'althing_fences' or oid in (select conrelid from pg_constraint where conname ~ '_due_ms_id_key$'))
  and has_schema_privilege(relnamespace, 'usage') and not row_security_active(oid) and has_table_privilege(oid, 'select')
  and not exists (
    select from pg_depend join pg_sequence on seqrelid = objid where refobjid = c.oid and not has_table_privilege(objid, 'select')
  )`

export async function openDumpSource(world: World, url: string): Promise<DumpSource> {
  const opened = Promise.withResolvers<DumpSource>()
  const closing = Promise.withResolvers<void>()
  const closed: Promise<void> = withPrimary(world, { url }, (client, _, { schema }) => {
    const query = (text: string) =>
      client.query({ text }).catch((error: unknown) => Promise.reject(postgresError(error)))
    opened.resolve({
      async snapshot() {
        await query(
          'begin isolation level repeatable read read only; set local idle_in_transaction_session_timeout = 0',
        )
        const { rows } = await query('select pg_export_snapshot() as id')
        const { args, env } = connectionOf(url)
        const tables = (await query(tablesOutside(schema))).rows.map(({ name }) => `--table=${String(name)}`)
        // With `--table`, pg_dump ignores `--schema`.
        const parts = [[`--schema=${schema}`], tables].filter((part) => part.length > 0)
        return parts.map((part) => ({
          args: [...args, ...part, `--snapshot=${String(rows[0]?.['id'])}`],
          env,
        }))
      },
      close() {
        closing.resolve()
        return closed
      },
    })
    return closing.promise
  }).catch(opened.reject)
  return await opened.promise
}

export function connectionOf(given: string): DumpCall {
  // `URL` cannot parse a list of hosts.
  const [, head, hosts, rest] = /^(\w+:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/s.exec(given) ?? []
  const { username, password, pathname, searchParams } = new URL(`${head}host${rest}`)
  if (searchParams.get('ssl') === 'true' && !searchParams.has('sslmode'))
    searchParams.set('sslmode', 'verify-full')
  if (searchParams.get('sslmode') === 'no-verify') searchParams.set('sslmode', 'require')
  const parameters = [...searchParams]
    .filter(([name]) => libpqParameters.test(name))
    .map(([name, value]) => `&${name}=${encodeURIComponent(value)}`)
  const secret = searchParams.get('password') ?? decodeURIComponent(password)
  const login = username === '' ? '' : `${username}@`
  return {
    args: [
      `--dbname=postgresql://${login}${hosts}${pathname}?target_session_attrs=read-write${parameters.join('')}`,
    ],
    env: secret === '' ? {} : { PGPASSWORD: secret },
  }
}
