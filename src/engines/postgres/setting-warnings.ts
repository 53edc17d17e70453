import type { Logger } from '../../core/contracts/world.ts'
import { parametersOf, type PostgresStoreOptions } from './options.ts'

/** `pg` reads these from a URL and drops the others. The engine detects poolers and finds the primary by itself. */
const honoured: ReadonlySet<string> = new Set([
  ...['host', 'port', 'user', 'password', 'options', 'binary', 'replication', 'client_encoding'],
  ...['ssl', 'sslmode', 'sslcert', 'sslkey', 'sslrootcert', 'sslnegotiation', 'uselibpqcompat'],
  ...['statement_timeout', 'lock_timeout', 'query_timeout', 'idle_in_transaction_session_timeout'],
  ...['application_name', 'fallback_application_name', 'pgbouncer', 'target_session_attrs'],
])

const replacements: ReadonlyMap<string, string> = new Map([
  ['connection_limit', 'the option maxConnections'],
  ['connect_timeout', 'the option timeout'],
  ['pool_timeout', 'the option timeout'],
  ['socket_timeout', 'the option timeout'],
  ['sslaccept', 'sslmode'],
  ['sslidentity', 'sslcert and sslkey'],
  ['channel_binding', 'config.enableChannelBinding'],
  ['maxConnections', "the pool's max"],
])

/** Warns of ignored URL parameters, such as Prisma's. It logs no values, which may be secret. */
export function warnOfSettings(logger: Logger, options: PostgresStoreOptions): void {
  const { url, config, pool, maxConnections } = options
  const parameters = parametersOf(url ?? config?.['connectionString'])
  parameters.delete('schema')
  if (url !== undefined) parameters.delete('maxConnections')
  const unused = [...parameters.keys()].filter((name) => !honoured.has(name))
  if (pool !== undefined && maxConnections !== undefined) unused.push('maxConnections')
  if (unused.length === 0) return
  const hinted = unused.map((name) =>
    replacements.has(name) ? `${name} (use ${replacements.get(name)})` : name,
  )
  logger.log('warn', 'these PostgreSQL settings have no effect on Althing', { unused: hinted.join(', ') })
}
