import { loadOptionalPackage } from '../../core/contracts/optional-package.ts'

/** The subset of a `pg` pool that Althing uses. */
export interface PostgresPool {
  connect(): Promise<PostgresClient>
  end(): Promise<void>
  on(event: 'error', listener: (error: Error) => void): unknown
  on(event: 'connect', listener: (client: PostgresClient) => void): unknown
  removeListener(event: 'error', listener: (error: Error) => void): unknown
  removeListener(event: 'connect', listener: (client: PostgresClient) => void): unknown
  readonly options?: { readonly max?: number; readonly connectionTimeoutMillis?: number | undefined }
  /** The number of callers waiting for a connection. */
  readonly waitingCount?: number
  /** The number of connections. */
  readonly totalCount?: number
  /** The number of connections that are not in use. */
  readonly idleCount?: number
}

/** The subset of a pooled `pg` client that Althing uses. */
export interface PostgresClient {
  /** A name, an IP address, or the folder of a Unix socket. */
  readonly host?: string
  query(config: QueryConfig): Promise<{ readonly rows: readonly Row[] }>
  on(event: 'error' | 'end' | 'notice' | 'notification', listener: (argument: unknown) => void): unknown
  removeListener(
    event: 'error' | 'end' | 'notice' | 'notification',
    listener: (argument: unknown) => void,
  ): unknown
  /** Returns the connection to the pool, or closes it if `destroy` is set. */
  release(destroy?: Error | boolean): void
}

export interface QueryConfig {
  readonly text: string
  readonly values?: readonly unknown[]
  /** The name under which the statement is prepared, once per connection. */
  readonly name?: string
  readonly types?: { getTypeParser(oid: number, format?: string): (text: string) => unknown }
}

export type Row = Readonly<Record<string, unknown>>

/** The configuration of `pg`: connection string, host, TLS, ... */
export type PostgresConfig = Readonly<Record<string, unknown>>

/** A `pg` client that is not yet in a pool. */
export interface PostgresConnection {
  readonly processID?: number
  readonly connection?: { readonly stream?: { destroy(): unknown } }
  on(event: 'error' | 'end', listener: (error?: Error) => void): unknown
  connect(callback: (error?: Error | null) => void): void
  query(config: QueryConfig): Promise<{ readonly rows: readonly Row[] }>
  end(): Promise<void>
}

export type PostgresClientClass = new (config: PostgresConfig) => PostgresConnection

interface Library {
  readonly Pool: new (config: PostgresConfig) => PostgresPool
  readonly Client: PostgresClientClass
  readonly defaults: PostgresConfig
}

/** Loads `pg`. Rejects with `not-found` and installation advice if it is missing. */
export async function loadPostgresLibrary(): Promise<Library> {
  return await loadOptionalPackage<Library>('pg', '8.23.1', 'the PostgreSQL engine', () => import('pg'))
}

export function processIdOf(client: PostgresClient): number | undefined {
  return (client as { readonly processID?: number }).processID
}

// PostgreSQL's type ids (OIDs).
const boolean = 16
const bytes = 17
const integers: readonly number[] = [20, 21, 23]
const floats: readonly number[] = [700, 701, 1700]
const json: readonly number[] = [114, 3802]

/** Our own type parsers, so that any which the application has set for the whole process do not apply. */
export const types: NonNullable<QueryConfig['types']> = {
  getTypeParser(oid) {
    if (oid === bytes) return parseBytes
    if (oid === boolean) return (text) => text === 't'
    if (integers.includes(oid) || floats.includes(oid)) return Number
    if (json.includes(oid)) return (text) => JSON.parse(text) as unknown
    return (text) => text
  },
}

/** Parses both forms of `bytea_output`, since the user controls that setting. */
function parseBytes(text: string): Buffer {
  if (text.startsWith('\\x')) return Buffer.from(text.slice(2), 'hex')
  const unescaped = text.replace(/\\(\\|[0-7]{3})/g, (_, escaped: string) =>
    escaped === '\\' ? '\\' : String.fromCharCode(Number.parseInt(escaped, 8)),
  )
  return Buffer.from(unescaped, 'latin1')
}

/** Copies a configuration so that it survives spreading. `pg` makes `password` and `ssl.key` non-enumerable. */
export function withHiddenFields(config: PostgresConfig): PostgresConfig {
  const copy = { ...config }
  for (const name of ['password', 'key']) if (name in config) copy[name] = config[name]
  const { ssl } = config
  return typeof ssl === 'object' && ssl !== null
    ? { ...copy, ssl: withHiddenFields(ssl as PostgresConfig) }
    : copy
}
