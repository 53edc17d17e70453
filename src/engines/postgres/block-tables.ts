import { Slots } from '../../core/admission/slots.ts'
import { throwUnapplied, asAlthingError, refusal, withOutcome } from '../../core/contracts/errors.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { Calls } from '../polling/calls.ts'
import type { Row } from './library.ts'
import type { MigrationSeries } from './migration-sql.ts'
import type { PostgresAccess } from './open-postgres-store.ts'
import type { PreparedTables, Statement } from './postgres-connection.ts'
import { mayHaveCommitted } from './postgres-errors.ts'
import { canCall } from './sql/catalog.ts'

export interface BlockSchema extends MigrationSeries {
  /** What the tables hold, for error messages. */
  readonly contents: string
  /** An option of `open` that stores these contents elsewhere. */
  readonly alternative: string
  /**
   * A routine that only updated ("patched") schemas have. Writes need it to share disk syncs (`sql/shared-syncs.ts`).
   */
  readonly patchMark?: string
}

/** A block's own tables in the store's schema. The first write creates them, so a reader needs no new privileges. */
export class BlockTables {
  readonly access: PostgresAccess
  readonly calls: Calls<Statement, readonly Row[]>
  readonly #slots: Slots
  readonly #schema: BlockSchema

  constructor(access: PostgresAccess, schema: BlockSchema) {
    if (access.closing.aborted) throw closedError('none')
    this.access = access
    this.calls = new Calls(access.world, access.connection, access.timeoutMs)
    this.#schema = schema
    this.#slots = new Slots(access.connection.maxCalls)
  }

  /** Distinguishes these tables from another database's. `undefined` until they are known to exist. */
  get identity(): string | undefined {
    return this.#prepared?.id
  }

  get isPatched(): boolean {
    return this.#prepared?.isPatched === true
  }

  /** Whether the tables exist. If so, it also applies their due migrations. */
  async exist(): Promise<boolean> {
    if (this.identity !== undefined) return true
    const [row] = await this.run({
      text: 'select to_regclass($1) is not null as found',
      values: [this.#table],
    }).catch(throwUnapplied)
    if (row?.found === true) await this.#prepare()
    return row?.found === true
  }

  /** Rejects with `missing-guarantee` if the tables are missing and this client may not create them. */
  async create(): Promise<void> {
    if (await this.exist()) return
    try {
      await this.#prepare()
    } catch (error) {
      const { code } = asAlthingError(error)
      if (code !== 'permission-denied' && code !== 'incompatible-peer') throw error
      if (await this.exist()) return
      const { contents, alternative } = this.#schema
      throw refusal(
        'missing-guarantee',
        `the schema ${this.access.place.name} has no tables for ${contents}, and this client may not create them. Run \`migratePostgres\` as a role that may, or use open(url, { ${alternative} })`,
      )
    }
  }

  /** Builds a call of one of the block's functions. A scalar result is in the column `reply`. */
  statement(name: string, values: readonly unknown[]): Statement {
    const { place } = this.access
    const parameters = values.map((_, i) => `$${i + 1}`).join(', ')
    const text = `select * from ${place.schema}.${name}(${parameters}) reply`
    return { name: `${place.name}.${name}`, text, values }
  }

  /** Builds a call of a JSON function. If the schema has it, `procedure` wraps the call and shares its disk sync. */
  lateStatement(name: string, procedure: string, values: readonly unknown[]): Statement {
    if (!this.isPatched) return this.statement(name, values)
    const { place } = this.access
    const text = `call ${place.schema}.${procedure}(${values.map((_, i) => `$${i + 1}, `).join('')}null)`
    return { name: `${place.name}.${procedure}`, text, values, commitsMidway: mayHaveCommitted }
  }

  async call<Reply>(name: string, values: readonly unknown[], signal?: AbortSignal): Promise<Reply> {
    return (await this.run(this.statement(name, values), signal))[0]?.reply as Reply
  }

  /** Makes one attempt, whose failure states its outcome. Nothing is sent after `signal` has fired. */
  async run(statement: Statement, signal?: AbortSignal): Promise<readonly Row[]> {
    const attempt = this.calls.attempt()
    const compose = (): Statement => {
      if (signal?.aborted === true) throw refusal('aborted', 'the call was abandoned by its caller')
      return statement
    }
    const turn = this.#slots.enter()
    try {
      // A caller that gave up while it was queued must not wait for a connection.
      if (turn !== undefined) await turn.then(compose)
      return await this.calls.run(compose, attempt)
    } catch (error) {
      const cause = this.access.closing.aborted ? closedError() : asAlthingError(error)
      throw withOutcome(cause, attempt.wasSent ? 'unknown' : 'none')
    } finally {
      this.#slots.leave()
    }
  }

  get #prepared(): PreparedTables | undefined {
    return this.access.connection.preparedTables.get(this.#schema.table)
  }

  get #table(): string {
    return `${this.access.place.schema}.${this.#schema.table}`
  }

  async #prepare(): Promise<void> {
    const { connection, place } = this.access
    const { table, patchMark } = this.#schema
    const text = `select (${identityQuery(this.#table)}), ${patchMark === undefined ? 'false' : canCall(place.schema, patchMark)} as patched`
    const { id, patched } = await this.access.prepare(this.#schema, text).catch(throwUnapplied)
    connection.preparedTables.set(table, { id: id as string, isPatched: patched === true })
  }
}

/** Reads the result of a `lateStatement`. A procedure returns it as text. */
export function replyOf(row: Row | undefined): unknown {
  return typeof row?.reply === 'string' ? JSON.parse(row.reply) : row?.reply
}

/** A query for the microsecond at which the tables were created. */
export const identityQuery = (migrations: string): string =>
  `select encode(timestamptz_send(applied_at), 'hex') as id from ${migrations} where version = 1`
