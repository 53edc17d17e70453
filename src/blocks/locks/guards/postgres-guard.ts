import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { FenceStamp } from '../../../core/block/fencing.ts'
import { checkResource, checkStamp, refusedStamp } from './stamp-check.ts'

/** A PostgreSQL connection, such as a `pg` `Client` or one checked out of a `Pool`. */
export interface PostgresQuery {
  /** Runs an SQL statement with the given parameter values. */
  query(text: string, values?: unknown[]): Promise<{ readonly rowCount: number | null }>
}

export interface PostgresGuardOptions {
  /**
   * The table that stores fencing tokens, as `table` or `schema.table`. Names may contain letters, digits and
   * `_`. Default `'althing_fences'`.
   */
  readonly table?: string
}

/**
 * Enforces fencing tokens in PostgreSQL. {@link admit} records each resource's highest token inside your
 * transaction, so a stale holder either commits before its successor or is rejected.
 */
export class PostgresGuard {
  readonly #table: string

  constructor(options: PostgresGuardOptions = {}) {
    const { table = 'althing_fences' } = options
    if (typeof table !== 'string' || !/^[A-Za-z_]\w{0,62}(?:\.[A-Za-z_]\w{0,62})?$/.test(table)) {
      throw invalidArgument('table', table, 'a name of letters, digits and _, or two with a dot between them')
    }
    this.#table = table
      .split('.')
      .map((part) => `"${part}"`)
      .join('.')
  }

  /** The SQL that creates the token table. Run it in a migration, because concurrent creation can fail. */
  get createTable(): string {
    return (
      `CREATE TABLE IF NOT EXISTS ${this.#table} (resource text PRIMARY KEY, exclusive bigint NOT NULL DEFAULT 0, ` +
      `shared bigint NOT NULL DEFAULT 0, as_of bigint NOT NULL DEFAULT 0, live bigint[] NOT NULL DEFAULT '{}')`
    )
  }

  /**
   * Checks and records a fencing stamp. Call it first in the transaction that changes the resource, on the
   * same connection.
   * @throws `stale-token` if a newer holder has written (roll back then), or `invalid-argument`.
   */
  async admit(client: PostgresQuery, resource: string, stamp: FenceStamp): Promise<void> {
    checkResource(resource)
    checkStamp(stamp)
    const { text, values } = this.#statement(resource, stamp)
    const { rowCount } = await client.query(text, values)
    if (rowCount === 1) return
    if (rowCount !== 0) {
      throw new AlthingError(
        'internal',
        `PostgreSQL reported ${rowCount} rows when it checked a fencing token, but at most one was expected`,
        { outcome: 'unknown' },
      )
    }
    throw refusedStamp(resource, stamp)
  }

  /** The rules of `admit` in `fence-state.ts`, as one upsert that changes no row if the stamp is stale. */
  #statement(resource: string, stamp: FenceStamp): { readonly text: string; readonly values: unknown[] } {
    const table = this.#table
    const { token } = stamp
    switch (stamp.kind) {
      case undefined:
        return {
          text:
            `INSERT INTO ${table} AS f (resource, exclusive) VALUES ($1, $2) ON CONFLICT (resource) DO UPDATE ` +
            'SET exclusive = excluded.exclusive WHERE f.exclusive <= excluded.exclusive AND f.shared <= excluded.exclusive',
          values: [resource, token],
        }
      case 'shared':
        return {
          text:
            `INSERT INTO ${table} AS f (resource, shared) VALUES ($1, $2) ON CONFLICT (resource) DO UPDATE ` +
            'SET shared = greatest(f.shared, excluded.shared) WHERE f.exclusive <= excluded.shared',
          values: [resource, token],
        }
      case 'member':
        return {
          text:
            `INSERT INTO ${table} AS f (resource, as_of, live) VALUES ($1, $2, $3) ON CONFLICT (resource) DO UPDATE ` +
            'SET as_of = greatest(f.as_of, excluded.as_of), live = CASE WHEN excluded.as_of >= f.as_of THEN excluded.live ELSE f.live END ' +
            'WHERE excluded.as_of >= f.as_of OR $4 = ANY (f.live)',
          values: [resource, stamp.asOf, stamp.live, token],
        }
    }
  }
}
