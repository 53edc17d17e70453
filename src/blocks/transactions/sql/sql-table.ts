import { backoffMs } from '../../../core/base/backoff.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { withinTime } from '../within-time.ts'
import type { SqlDatabase, SqlResult, SqlValue } from './sql-database.ts'

export interface TableOptions {
  /** The table name, of letters, digits and `_`. The table is created if it is missing. */
  readonly table?: string
}

/** For rows that are never due. */
export const neverMs = Number.MAX_SAFE_INTEGER

/** Drivers wait forever by default, for a free connection and for an answer. */
const backgroundTimeoutMs = 30_000
const pruneMs = 60_000
const prunedMax = 500
const conflictsMax = 20
/** The SQLSTATE of a deadlock in MySQL, and of a serialization failure in PostgreSQL. */
const rolledBack = '40001'

const types = {
  postgres: { SERIAL: 'bigserial primary key', TEXT: 'text' },
  mysql: { SERIAL: 'bigint auto_increment primary key', TEXT: 'longtext' },
  sqlite: { SERIAL: 'integer primary key autoincrement', TEXT: 'text' },
} as const

/** A table of ours in the user's database. Each has the columns `id` and `due_ms`, with an index on the time. In statements its name is `TABLE`. */
export class SqlTable<Connection> {
  readonly name: string
  readonly database: SqlDatabase<Connection>
  readonly world: World
  #prunedMs = -Infinity
  #hasTimeout = false

  constructor(world: World, database: SqlDatabase<Connection>, name: string) {
    if (typeof database?.borrow !== 'function')
      throw invalidArgument('database', typeof database, 'postgres(pool), mysql(pool) or sqlite(db)')
    if (!/^[a-z_]\w{0,62}$/i.test(name))
      throw invalidArgument('table', name, "up to 63 letters, digits and '_'")
    this.world = world
    this.database = database
    this.name = name
  }

  /** The same table for a background loop: {@link alone} gives up after 30 seconds. */
  withTimeout(): SqlTable<Connection> {
    const table = new SqlTable(this.world, this.database, this.name)
    table.#hasTimeout = true
    return table
  }

  /** Needs no right to create tables where it exists. */
  async create(columns: string): Promise<this> {
    const { dialect } = this.database
    const typed = columns.replace(/SERIAL|TEXT/g, (type) => types[dialect][type as 'SERIAL' | 'TEXT'])
    const suffix = dialect === 'mysql' ? ' engine InnoDB character set utf8mb4 collate utf8mb4_bin' : ''
    const exists = (): Promise<boolean> =>
      this.alone('select id, due_ms from TABLE where 1 = 0').then(
        () => true,
        () => false,
      )
    if (await exists()) return this
    await this.alone(
      `create table if not exists TABLE (${typed}, due_ms bigint not null, unique (due_ms, id))${suffix}`,
    ).catch(async (error: unknown) => {
      // In PostgreSQL, one of two that create it at the same moment fails.
      if (!(await exists())) throw error
    })
    return this
  }

  query<Row = never>(connection: Connection, sql: string, ...values: SqlValue[]): Promise<SqlResult<Row>> {
    return this.database.query(connection, sql.replaceAll('TABLE', this.name), values)
  }

  /** In a transaction of its own. */
  alone<Row = never>(sql: string, ...values: SqlValue[]): Promise<SqlResult<Row>> {
    const run = (signal?: AbortSignal): Promise<SqlResult<Row>> =>
      this.database.transaction((connection) => this.query<Row>(connection, sql, ...values), { signal })
    return this.#hasTimeout ? withinTime(this.world, backgroundTimeoutMs, undefined, run) : run()
  }

  /** False: there is a row with this id. Waits for a transaction that is adding one. */
  async addNew(connection: Connection, row: Readonly<Record<string, SqlValue>>): Promise<boolean> {
    const values = Object.values(row)
    const into = `into TABLE (${Object.keys(row).join(', ')}) values (${marks(values)})`
    const sql =
      this.database.dialect === 'mysql' ? `insert ignore ${into}` : `insert ${into} on conflict do nothing`
    return (await this.query(connection, sql, ...values)).changed > 0
  }

  /** One transaction: `lock` takes a row of ours, then `work` runs. Those that wait for one row can deadlock; the loser starts again, unless its work has begun. */
  async withRow<Row, Result>(
    lock: (connection: Connection) => Promise<Row>,
    work: (connection: Connection, row: Row) => Promise<Result>,
  ): Promise<Result> {
    await this.prune()
    for (let conflicts = 1; ; conflicts++) {
      let hasBegun = false
      try {
        return await this.database.transaction(async (connection) => {
          const row = await lock(connection)
          hasBegun = true
          return await work(connection, row)
        })
      } catch (error) {
        if (hasBegun || conflicts === conflictsMax) throw error
        const { code, sqlState = code } = error as { code?: string; sqlState?: string }
        if (sqlState !== rolledBack) throw error
        await pause(
          this.world,
          backoffMs(this.world.random, { minMs: 2, maxMs: 200 }, conflicts),
          undefined,
          true,
        )
      }
    }
  }

  /** The list is padded to a power of two: MySQL keeps each different statement prepared, and all its clients share a limit on those. */
  async remove(column: 'id' | 'seq', values: readonly SqlValue[], dueByMs = neverMs): Promise<void> {
    if (values.length === 0) return
    const length = 2 ** Math.ceil(Math.log2(values.length))
    const padded = Array.from({ length }, (_, i) => values[i % values.length] as SqlValue)
    // `+ 0` keeps the planner off the index on the time, where it would wait for the rows of open transactions.
    await this.alone(
      `delete from TABLE where due_ms + 0 <= ? and ${column} in (${marks(padded)})`,
      dueByMs,
      ...padded,
    )
  }

  /** Removes rows that are due: once a minute, or a few hundred at each call while there are more. */
  async prune(): Promise<void> {
    const { clock } = this.world
    if (clock.monotonicMs() - this.#prunedMs < pruneMs) return
    this.#prunedMs = clock.monotonicMs()
    const { rows } = await this.alone<{ id: string }>(
      `select id from TABLE where due_ms < ? limit ${prunedMax}`,
      this.inMs(0),
    )
    await this.remove(
      'id',
      rows.map(({ id }) => id),
      this.inMs(0),
    )
    if (rows.length === prunedMax) this.#prunedMs = -Infinity
  }

  /** A value for `due_ms`. */
  inMs(delayMs: number): number {
    return Math.min(neverMs, Math.round(this.world.clock.wallMs() + delayMs))
  }
}

function marks(values: readonly unknown[]): string {
  return values.map(() => '?').join(', ')
}
