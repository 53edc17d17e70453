import type { Logger } from '../../core/contracts/world.ts'
import type { PostgresStoreOptions } from './options.ts'
import { defaultSchema } from './place.ts'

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

/** Applications reuse a URL that was written for another client, such as Prisma. Logs no value but the schema: they may be secret. */
export function warnOfSettings(logger: Logger, options: PostgresStoreOptions): void {
  const { url, config, pool, schema, maxConnections } = options
  const parameters = parametersOf(url ?? config?.['connectionString'])
  warnOfIgnoredSchema(logger, options)
  if (url !== undefined && schema === undefined && parameters.get('schema') === 'public')
    logger.log(
      'warn',
      "schema=public in the URL puts Althing's tables among yours, where a migration tool may drop them. Processes that pass a pool or config ignore it, and use a separate store",
      {
        advice: 'give Althing the URL without schema=public; move existing data with `althing migrate`',
      },
    )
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

/** One URL leads to two stores if some processes open it, and others make a pool from it. */
function warnOfIgnoredSchema(logger: Logger, { config, pool, schema }: PostgresStoreOptions): void {
  const settings: Readonly<Record<string, unknown>> | undefined = config ?? pool?.options
  const ignored = parametersOf(settings?.['connectionString']).get('schema')
  if (schema !== undefined || ignored === null || ignored === defaultSchema) return
  logger.log(
    'warn',
    `schema=${ignored} in a connectionString has no effect on Althing, so this process shares no jobs, locks or data with those that pass the same URL to open()`,
    {
      schema: defaultSchema,
      advice: 'use the option schema, with the same value in all processes of one application',
    },
  )
}

function parametersOf(url: unknown): URLSearchParams {
  return new URLSearchParams(typeof url === 'string' ? /\?([^#]*)/.exec(url)?.[1] : '')
}
