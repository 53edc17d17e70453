import type { Logger } from '../../core/contracts/world.ts'
import type { PostgresStoreOptions } from './options.ts'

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
  ['schema', 'the option schema'],
  ['maxConnections', "the pool's max"],
  ['connectionsMax', "the pool's max"],
])

/** Applications reuse a URL that was written for another client, such as Prisma. Logs no values: they may be secret. */
export function warnOfSettings(logger: Logger, options: PostgresStoreOptions): void {
  const { url, config, pool, schema, connectionsMax, maxConnections } = options
  const text = url ?? config?.['connectionString']
  const parameters = new URLSearchParams(typeof text === 'string' ? /\?([^#]*)/.exec(text)?.[1] : '')
  if (url !== undefined && schema === undefined && parameters.get('schema') === 'public')
    logger.log(
      'warn',
      "schema=public in the URL puts Althing's tables among yours, where a migration tool may drop them",
      {
        advice: 'give Althing the URL without schema=public; move existing data with `althing migrate`',
      },
    )
  if (url !== undefined || schema !== undefined) parameters.delete('schema')
  const unused = [...parameters.keys()].filter((name) => !honoured.has(name))
  if (pool !== undefined && connectionsMax !== undefined) unused.push('connectionsMax')
  if (pool !== undefined && maxConnections !== undefined) unused.push('maxConnections')
  if (unused.length === 0) return
  const hinted = unused.map((name) =>
    replacements.has(name) ? `${name} (use ${replacements.get(name)})` : name,
  )
  logger.log('warn', 'these PostgreSQL settings have no effect on Althing', { unused: hinted.join(', ') })
}
