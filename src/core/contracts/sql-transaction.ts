// Runs our statements inside a PostgreSQL transaction that the user opened, whichever library opened it.
// Libraries are recognised by their shape, so none of them is imported.
import { refusal } from './errors.ts'

/**
 * An open PostgreSQL transaction: a `pg` client after `begin`, or the transaction object of postgres.js,
 * Kysely, Drizzle, Knex, Prisma, Sequelize or TypeORM.
 */
export type SqlTransaction =
  | { query(text: string, values: string[]): Promise<unknown> }
  | { readonly isTransaction: boolean; executeQuery(query: never): Promise<unknown> }
  | { rollback(): unknown; execute(query: string): PromiseLike<unknown> }
  | { readonly savepoint: unknown }
  | { readonly $queryRawUnsafe: unknown }
  | { readonly afterCommit: unknown }

export type SqlParameter = string | number | null | Uint8Array

export interface SqlResult<Row> {
  /** The rows that the statement returned. */
  readonly rows: readonly Row[]
  /** The number of rows that the statement changed. */
  readonly changed: number
}

/**
 * Runs one statement with the placeholders `$1`, `$2` and so on. Libraries convert types and column names
 * differently, so pass JSON as `$1::text::jsonb`, and select text under one-word names.
 */
export type SqlQuery = <Row = never>(sql: string, values?: readonly SqlParameter[]) => Promise<SqlResult<Row>>

/** How long a call inside a user's transaction waits for a second connection: such transactions may hold them all. */
export const secondConnectionMs = 500

export type SqlLibrary = keyof typeof libraries

/** The members that we use, of all libraries together. */
interface Client {
  readonly isTransaction?: boolean
  readonly savepoint?: unknown
  readonly release?: unknown
  readonly rollback?: unknown
  readonly $connect?: unknown
  readonly finished?: string
  readonly connection: Client
  readonly queryRunner?: Client
  query(sql: string, values: unknown[], isStructured?: boolean): PromiseLike<unknown>
  unsafe(sql: string, values: unknown[]): PromiseLike<unknown>
  raw(sql: string, values: unknown[]): PromiseLike<unknown>
  execute(sql: string): PromiseLike<unknown>
  executeQuery(query: object): PromiseLike<unknown>
  $queryRawUnsafe(sql: string, ...values: unknown[]): PromiseLike<unknown>
  $executeRawUnsafe(sql: string, ...values: unknown[]): PromiseLike<number>
}

interface Library {
  /** A method that no library further down the list has. */
  readonly mark: string
  isTransaction(client: Client): boolean
  run(client: Client, sql: string, values: SqlParameter[]): PromiseLike<unknown>
}

const placeholders = /\$(\d+)/g

const libraries = {
  Prisma: {
    mark: '$queryRawUnsafe',
    isTransaction: (client) => client.$connect === undefined,
    run: async (client, sql, values) =>
      /^\s*(select|with|show|table|values)\b|\breturning\b/i.test(sql)
        ? await client.$queryRawUnsafe(sql, ...values)
        : { rowCount: await client.$executeRawUnsafe(sql, ...values) },
  },
  Kysely: {
    mark: 'executeQuery',
    isTransaction: (client) => client.isTransaction === true,
    run(client, sql, parameters) {
      const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
      return client.executeQuery({ sql, parameters, query, queryId: { queryId: 'althing' } })
    },
  },
  Knex: {
    mark: 'queryBuilder',
    isTransaction: (client) => client.isTransaction === true,
    run: (client, sql, values) =>
      client.raw(
        sql.replaceAll('?', '\\?').replace(placeholders, '?'),
        [...sql.matchAll(placeholders)].map(([, n]) => values[Number(n) - 1]),
      ),
  },
  'postgres.js': {
    mark: 'unsafe',
    isTransaction: (client) => (client.savepoint ?? client.release) !== undefined,
    run: (client, sql, values) => client.unsafe(sql, values),
  },
  Drizzle: {
    mark: 'execute',
    isTransaction: (client) => typeof client.rollback === 'function',
    // Drizzle accepts parameters only in instances of its own classes.
    run: (client, sql, values) =>
      client.execute(sql.replace(placeholders, (_, n) => literalOf(values[Number(n) - 1] ?? null))),
  },
  Sequelize: {
    mark: 'afterCommit',
    isTransaction: (client) => client.finished === undefined,
    run: (client, sql, values) => client.connection.query(sql, values),
  },
  pg: {
    mark: 'query',
    // A pool and a Sequelize instance have `query` too.
    isTransaction: (client) => !('idleCount' in client || 'getDialect' in client),
    async run(client, sql, values) {
      const runner = client.queryRunner ?? client
      if (!('broadcaster' in runner)) return await client.query(sql, values)
      // TypeORM's plain result has another shape for each kind of statement.
      const result = (await runner.query(sql, values, true)) as { records: unknown; affected?: number }
      return { rows: result.records, rowCount: result.affected }
    },
  },
} satisfies Record<string, Library>

/** The library that a pool, database object or transaction belongs to. */
export function sqlLibraryOf(client: unknown): SqlLibrary | undefined {
  return (Object.keys(libraries) as SqlLibrary[]).find(
    (name) => typeof Reflect.get(Object(client), libraries[name].mark) === 'function',
  )
}

export function isSqlTransaction(client: unknown): client is SqlTransaction {
  const name = sqlLibraryOf(client)
  return name !== undefined && libraries[name].isTransaction(client as Client)
}

/**
 * Statements run with the transaction's role, `search_path` and isolation level. Errors pass unchanged, so
 * the user's retry of a serialization failure still works.
 * @throws `invalid-argument` for a pool, which would run them outside the transaction.
 */
export function joinTransaction(transaction: unknown, field = 'transaction'): SqlQuery {
  if (isSqlTransaction(transaction)) return queryThrough(withoutPlugins(transaction))
  const message =
    sqlLibraryOf(transaction) === undefined
      ? `${field} must be a pg client after "begin", or a transaction of postgres.js, Kysely, Drizzle, Knex, Prisma, Sequelize or TypeORM; got ${transaction === null ? 'null' : typeof transaction}`
      : `${field} must be an open transaction, not the pool or database object; pass the argument that your transaction callback receives`
  throw refusal('invalid-argument', message, { field })
}

/** Strips Kysely's plugins, which would change our statements' rows, such as by parsing JSON-like text. */
export function withoutPlugins<Connection>(connection: Connection): Connection {
  return (connection as { withoutPlugins?(): Connection } | undefined)?.withoutPlugins?.() ?? connection
}

/** Like {@link joinTransaction}, but also accepts a pool or database object. */
export function queryThrough(client: object): SqlQuery {
  const library: Library = libraries[sqlLibraryOf(client) ?? 'pg']
  return async (sql, values = []) => {
    const parameters = values.map((value) => (value instanceof Uint8Array ? Buffer.from(value) : value))
    const result = (await library.run(client as Client, sql, parameters)) as Record<string, unknown>
    const changed = result['rowCount'] ?? result['count'] ?? result['numAffectedRows']
    const rows = (Array.isArray(result) ? [...result] : (result['rows'] ?? [])) as never[]
    return { rows, changed: Number(changed ?? rows.length) }
  }
}

interface WrappedError {
  readonly code?: unknown
  readonly message?: string
  readonly sqlState?: string
  readonly originalCode?: string
  readonly originalMessage?: string
  readonly cause?: WrappedError
  readonly meta?: WrappedError
  readonly driverAdapterError?: WrappedError
}

/** The database's own SQLSTATE and message, which Drizzle and Prisma wrap in errors of their own. */
export function sqlFailureOf(error: unknown): { readonly state?: string; readonly message: string } {
  let inner = error as WrappedError | undefined
  let found: ReturnType<typeof sqlFailureOf> = { message: String(inner?.message) }
  for (let depth = 0; depth < 8 && inner !== undefined && inner !== null; depth++) {
    const state = inner.sqlState ?? inner.originalCode ?? inner.code
    if (typeof state === 'string' && /^[0-9A-Z]{5}$/.test(state))
      found = { state, message: inner.originalMessage ?? inner.message ?? found.message }
    inner = inner.driverAdapterError ?? inner.meta ?? inner.cause
  }
  return found
}

/** An untyped literal, like a parameter. `E` makes it independent of `standard_conforming_strings`. */
function literalOf(value: SqlParameter): string {
  if (value === null) return 'null'
  const text = value instanceof Uint8Array ? `\\x${Buffer.from(value).toString('hex')}` : String(value)
  return ` E'${text.replace(/['\\]/g, '$&$&').replaceAll('\0', '\\000')}'`
}
