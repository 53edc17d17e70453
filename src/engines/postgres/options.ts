import { withoutCredentials } from '../../core/base/url-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkPollingOptions, type CheckedPollingOptions, type PollingOptions } from '../polling/options.ts'
import type { PostgresConfig, PostgresPool } from './library.ts'
import type { PostgresSource } from './open-pool.ts'
import { defaultSchema, type Place, placeOf } from './place.ts'

/** Options for a store on PostgreSQL. Set exactly one of `url`, `config` and `pool`. */
export interface PostgresStoreOptions extends PollingOptions {
  /**
   * The server URL: `postgres://user:password@host:port/database`, optionally with `?schema=name`. List
   * several servers as `host:port,host:port` to find the primary automatically, also after a failover.
   */
  readonly url?: string
  /** A `pg` configuration to use instead of `url`. */
  readonly config?: PostgresConfig
  /**
   * An existing `pg` pool of at least 3 connections, to use instead of `url`. The store does not close it.
   * Leases are then renewed on the main thread.
   */
  readonly pool?: PostgresPool
  /**
   * The schema that holds the store's tables. Use different schemas for several stores in one database.
   * Default: the `schema` in the URL or `connectionString`, unless that is `public`; otherwise `althing`.
   */
  readonly schema?: string
  /** Whether to create or upgrade the tables on opening. If false, run `migratePostgres` first. Default: true. */
  readonly migrate?: boolean
  /**
   * The most connections to use, from 3 to 100. Lease renewals count too. The URL can also set it.
   * Ignored with `pool`. Default: 4.
   */
  readonly maxConnections?: number
  /**
   * Whether to use prepared statements. Disable it behind a transaction pooler that does not support them.
   * Default: true.
   */
  readonly prepare?: boolean
}

export interface ExplicitMigration {
  /** Set if an update was skipped, because another session had locked its tables. */
  wasBlocked: boolean
}

export interface CheckedOptions extends CheckedPollingOptions {
  readonly place: Place
  /** Set if only a URL names a schema other than the default. `chooseSchema` then decides the place. */
  readonly urlSchema?: { readonly name: string; readonly isOfPool: boolean } | undefined
  readonly source: { readonly pool: PostgresPool } | PostgresSource
  readonly mayMigrate: boolean
  /** Set if the caller is `migratePostgres`. */
  readonly migration?: ExplicitMigration | undefined
  readonly usesNames: boolean
  /** Whether the store owns the pool. The pool is one smaller than `maxConnections`, to leave one for renewals. */
  readonly hasBudget: boolean
}

const optionNames = Object.keys({
  url: true,
  config: true,
  pool: true,
  schema: true,
  migrate: true,
  maxConnections: true,
  prepare: true,
  timeoutMs: true,
  keepRevisions: true,
  keepMs: true,
} satisfies Record<keyof PostgresStoreOptions, true>)

const minConnections = 3
const defaultConnections = 4

/**
 * Applies the defaults, or throws `invalid-argument`. `isPooled` says that a pooler is in front of the server. A
 * pooler accepts no connection settings, and gives each statement another session.
 */
export function checkOptions(options: PostgresStoreOptions, isPooled = false): CheckedOptions {
  assertKnownOptions(options, optionNames)
  const given = [options.url, options.config, options.pool].filter((each) => each !== undefined)
  if (given.length !== 1)
    throw invalidArgument('options', Object.keys(options), "one of 'url', 'config' and 'pool'")
  const url = options.url === undefined ? undefined : partsOf(options.url)
  const polling = checkPollingOptions(options)
  const hasBudget = options.pool === undefined
  const maxConnections = options.maxConnections ?? url?.maxConnections ?? defaultConnections
  if (hasBudget) wholeNumber('maxConnections', maxConnections, minConnections, 100)
  return {
    ...polling,
    place: placeOf(options.schema ?? url?.schema ?? defaultSchema),
    urlSchema: urlSchemaOf(options),
    source: sourceOf(options, url?.connectionStrings, { ...polling, max: maxConnections - 1, isPooled }),
    hasBudget,
    mayMigrate: options.migrate ?? true,
    usesNames: (options.prepare ?? true) && !isPooled,
  }
}

function urlSchemaOf({ url, config, pool, schema }: PostgresStoreOptions): CheckedOptions['urlSchema'] {
  const settings: Readonly<Record<string, unknown>> | undefined = config ?? pool?.options
  const name = parametersOf(url ?? settings?.['connectionString']).get('schema')
  if (schema !== undefined || name === null || name === defaultSchema) return undefined
  return { name, isOfPool: url === undefined }
}

export function parametersOf(url: unknown): URLSearchParams {
  return new URLSearchParams(typeof url === 'string' ? /\?([^#]*)/.exec(url)?.[1] : '')
}

function sourceOf(
  { pool, config }: PostgresStoreOptions,
  connectionStrings: readonly string[] | undefined,
  { timeoutMs, max, isPooled }: { timeoutMs: number; max: number; isPooled: boolean },
): CheckedOptions['source'] {
  if (pool !== undefined) {
    const size = pool.options?.max
    if (size !== undefined && size < minConnections)
      throw invalidArgument('pool', `a pool of ${size}`, `a pool of at least ${minConnections} connections`)
    return { pool }
  }
  const settings = {
    // The server also ends a statement whose caller has timed out.
    statement_timeout: Math.round(timeoutMs * 2),
    // Warnings stay on, since only a warning shows that a commit has not reached the standby.
    options:
      '-c default_transaction_isolation=read\\ committed -c client_min_messages=warning -c array_nulls=on -c quote_all_identifiers=off',
  }
  return {
    config: {
      application_name: 'althing',
      max,
      keepAlive: true,
      // The system's default is two hours. A NAT or load balancer forgets a listening connection within minutes.
      keepAliveInitialDelayMillis: 30_000,
      connectionTimeoutMillis: Math.max(100, Math.round(timeoutMs / 2)),
      ...(isPooled ? {} : settings),
      // The password in a pool's `options` is not enumerable, so spreading would lose it.
      ...(config?.['password'] !== undefined && { password: config['password'] }),
      ...(connectionStrings === undefined ? config : { connectionString: connectionStrings[0] }),
    },
    ...(connectionStrings !== undefined && connectionStrings.length > 1 ? { connectionStrings } : {}),
  }
}

interface UrlParts {
  /** One connection string for each server. */
  readonly connectionStrings: readonly string[]
  readonly schema: string | undefined
  readonly maxConnections: number | undefined
}

function partsOf(text: string): UrlParts {
  const [, head = '', hosts = '', rest = ''] =
    /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/s.exec(text) ?? []
  let schema: string | undefined
  let maxConnections: number | undefined
  const connectionStrings = hosts.split(',').map((host) => {
    const url = urlOf(host === '' ? '' : `${head}${host}${rest}`, text)
    schema = url.searchParams.get('schema') ?? undefined
    maxConnections = url.searchParams.getAll('maxConnections').map(Number)[0]
    url.searchParams.delete('schema')
    return url.toString()
  })
  return { connectionStrings, schema, maxConnections }
}

function urlOf(text: string, given: string): URL {
  try {
    return new URL(text)
  } catch {
    throw invalidArgument(
      'url',
      withoutCredentials(given),
      "'postgres://USER:PASSWORD@HOST:PORT/DATABASE', several servers as 'HOST:PORT,HOST:PORT', and '?schema=NAME'",
    )
  }
}
