// The user's own database, through the client that the user has. We load no driver.
import { invalidArgument } from '../../../core/contracts/errors.ts'

export type SqlValue = string | number | null

export interface SqlResult<Row> {
  readonly rows: readonly Row[]
  /** The number of rows that the statement changed. */
  readonly changed: number
}

/** An adapter for your SQL database. Create one with `postgres`, `mysql` or `sqlite`. */
export interface SqlDatabase<Connection> {
  readonly dialect: 'postgres' | 'mysql' | 'sqlite'
  /** Runs a SQL statement. Use `?` as the placeholder for each value. */
  query<Row = never>(
    connection: Connection,
    sql: string,
    values?: readonly SqlValue[],
  ): Promise<SqlResult<Row>>
  /** Runs `work` with exclusive use of a connection. If it fails, its open transaction is rolled back. */
  borrow<T>(work: (connection: Connection) => Promise<T>): Promise<T>
  /**
   * Runs `work` in a transaction, and commits if it resolves. If `signal` fires, a pooled connection is
   * closed rather than reused.
   */
  transaction<T>(
    work: (connection: Connection) => T | Promise<T>,
    options?: { readonly signal?: AbortSignal },
  ): Promise<T>
}

/** A connection from the `pg` package. */
export interface PostgresConnection {
  /** Runs an SQL statement with the given parameter values. */
  query(
    sql: string,
    values?: unknown[],
  ): Promise<{
    readonly rows: readonly Readonly<Record<string, unknown>>[]
    readonly rowCount: number | null
    readonly command: string
  }>
}

interface PooledPostgres extends PostgresConnection {
  /** Returns the connection to the pool, or destroys it if `isBroken` is true. */
  release(isBroken?: boolean): void
  /** Adds a listener for connection errors. */
  on(event: 'error', listener: () => void): unknown
  /** Removes a listener for connection errors. */
  off(event: 'error', listener: () => void): unknown
}

/** A connection from the `mysql2/promise` package. */
export interface MysqlConnection {
  /** Runs an SQL statement with the given parameter values. */
  query(sql: string, values?: SqlValue[]): Promise<readonly unknown[]>
  /** Runs an SQL statement as a prepared statement. */
  execute(sql: string, values?: SqlValue[]): Promise<readonly unknown[]>
}

/** A database from `node:sqlite` or a compatible driver. */
export interface SqliteConnection {
  /** Compiles an SQL statement. */
  prepare(sql: string): {
    /** Runs the statement and returns all rows. */
    all(...values: SqlValue[]): unknown[]
    /** Runs the statement and reports how many rows it changed. */
    run(...values: SqlValue[]): { readonly changes: number | bigint }
  }
}

/** A connection, and how to give it back. */
type Lend<Connection> = () => Promise<readonly [Connection, (isBroken: boolean) => void]>
type Query<Connection> = (
  connection: Connection,
  sql: string,
  values: SqlValue[],
) => Promise<SqlResult<unknown>>

/** Adapts a `pg` pool for outboxes, inboxes, participants and SQL steps. */
export function postgres(pool: { connect(): Promise<PooledPostgres> }): SqlDatabase<PostgresConnection> {
  if (typeof pool?.connect !== 'function' || 'connectionParameters' in pool)
    throw invalidArgument('pool', typeof pool, 'a Pool of package pg')
  const lend: Lend<PostgresConnection> = async () => {
    const client = await pool.connect()
    // Without a listener, a connection that breaks ends the process. The next query reports it.
    const ignore = (): void => {}
    client.on('error', ignore)
    const giveBack = (isBroken: boolean): void => {
      client.release(isBroken)
      client.off('error', ignore)
    }
    return [client, giveBack]
  }
  return databaseOf('postgres', lend, async (connection, sql, values) => {
    let count = 0
    const { rows, rowCount, command } = await connection.query(
      sql.replaceAll('?', () => `$${++count}`),
      values,
    )
    // PostgreSQL answers so, without an error, when a failed statement was caught and ignored.
    if (command === 'ROLLBACK' && !sql.startsWith('rollback'))
      throw new Error('the transaction was rolled back, because one of its statements had failed')
    return { rows, changed: rowCount ?? 0 }
  })
}

/** Adapts a `mysql2/promise` pool for outboxes, inboxes, participants and SQL steps. */
export function mysql(pool: {
  /** Takes a connection from the pool. */
  getConnection(): Promise<MysqlConnection & { release(): void; destroy(): void }>
}): SqlDatabase<MysqlConnection> {
  if (typeof pool?.getConnection !== 'function' || 'promise' in pool)
    throw invalidArgument('pool', typeof pool, 'a pool of package mysql2/promise')
  const lend: Lend<MysqlConnection> = async () => {
    const connection = await pool.getConnection()
    return [connection, (isBroken) => (isBroken ? connection.destroy() : connection.release())]
  }
  return databaseOf('mysql', lend, async (connection, sql, values) => {
    // `query` would paste the values into the text, which is wrong under NO_BACKSLASH_ESCAPES.
    const [result] = await (values.length === 0 ? connection.query(sql) : connection.execute(sql, values))
    return Array.isArray(result)
      ? { rows: result, changed: 0 }
      : { rows: [], changed: (result as { affectedRows: number }).affectedRows }
  })
}

/**
 * Adapts a SQLite database. It allows one transaction at a time, so run your own through the adapter's
 * `transaction` too.
 */
export function sqlite<Connection extends SqliteConnection>(database: Connection): SqlDatabase<Connection> {
  if (typeof database?.prepare !== 'function')
    throw invalidArgument('database', typeof database, 'a DatabaseSync of node:sqlite')
  let free: Promise<unknown> = Promise.resolve()
  const lend: Lend<Connection> = () =>
    new Promise((lent) => {
      free = free.then(() => new Promise((giveBack) => lent([database, giveBack])))
    })
  return databaseOf('sqlite', lend, async (connection, sql, values) => {
    const statement = connection.prepare(sql)
    return sql.startsWith('select')
      ? { rows: statement.all(...values), changed: 0 }
      : { rows: [], changed: Number(statement.run(...values).changes) }
  })
}

function databaseOf<Connection>(
  dialect: SqlDatabase<Connection>['dialect'],
  lend: Lend<Connection>,
  query: Query<Connection>,
): SqlDatabase<Connection> {
  const borrow = async <T>(
    work: (connection: Connection) => Promise<T>,
    begin?: string,
    signal?: AbortSignal,
  ): Promise<T> => {
    const [connection, giveBack] = await lend()
    if (signal?.aborted === true) {
      giveBack(false)
      throw signal.reason
    }
    let isGiven = false
    const giveOnce = (isBroken: boolean): void => {
      if (!isGiven) giveBack(isBroken)
      isGiven = true
    }
    const discard = (): void => giveOnce(true)
    if (dialect !== 'sqlite') signal?.addEventListener('abort', discard)
    let isBroken = true
    try {
      // If this fails, the open transaction is somebody else's, and must not be rolled back.
      if (begin !== undefined) await query(connection, begin, [])
      isBroken = false
      return await work(connection)
    } catch (error) {
      isBroken ||= await query(connection, 'rollback', []).then(
        () => false,
        () => true,
      )
      throw error
    } finally {
      signal?.removeEventListener('abort', discard)
      giveOnce(isBroken)
    }
  }
  return {
    dialect,
    query: (connection, sql, values = []) => query(connection, sql, [...values]) as Promise<SqlResult<never>>,
    borrow,
    transaction: (work, options) =>
      borrow(
        async (connection) => {
          const result = await work(connection)
          await query(connection, 'commit', [])
          return result
        },
        dialect === 'sqlite' ? 'begin immediate' : 'begin',
        options?.signal,
      ),
  }
}
