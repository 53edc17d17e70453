import { textFromBytes } from '../../../core/base/bytes.ts'
import { boundedJson } from '../../../core/messages/bounded-json.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { type Listing, pagedListing } from '../../../core/contracts/listing.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Encryption } from '../../../core/encryption/encryption.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { digestOf } from '../../../core/block/digest.ts'
import type { OutboxOwners } from './outbox-owners.ts'
import { OutboxValues, storedMessageIn } from './outbox-values.ts'
import { failureIn, type OutboxMessage, type OutboxRow, type RelayOptions } from './relay.ts'
import { neverMs, type SqlTable } from '../../workflows/sql/sql-table.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'

/** `lane` is a hash of the key, and is sent in order. `due_ms` is the next attempt's time, or `neverMs` if parked. */
export const outboxColumns =
  'seq SERIAL, id varchar(64) not null, lane varchar(64) not null, message TEXT not null, failures integer not null, error TEXT'

const contentNames = ['topic', 'key', 'data']
const pageSize = 100

/** A message whose send attempts have all failed, with the last error. */
type DeadLetter = OutboxMessage & { readonly error: string; readonly cause?: StoredError }

export interface Running extends AsyncDisposable {
  /** Stops the background work, and waits for it to end. */
  close(): Promise<void>
}

/** A transactional outbox. Its messages are sent at least once, and only if your SQL transaction commits. */
export class Outbox<Connection> {
  readonly #table: SqlTable<Connection>
  readonly #owners: OutboxOwners
  readonly #values: OutboxValues
  /**
   * Starts a relay, which sends the stored messages until it is closed. Start one in every instance; only one
   * is active at a time.
   */
  readonly relay: (options?: RelayOptions) => Running

  constructor(
    table: SqlTable<Connection>,
    relay: Outbox<Connection>['relay'],
    owners: OutboxOwners,
    encryption?: Encryption,
  ) {
    this.#values = new OutboxValues(encryption)
    this.#owners = owners
    this.#table = table
    this.relay = relay
  }

  /**
   * Adds a message in your open transaction, and returns its id. On PostgreSQL, the transaction may come from
   * `pg`, postgres.js, Kysely, Drizzle, Knex, Prisma, Sequelize or TypeORM.
   * @throws `invalid-argument` if `transaction` is a pool, or `too-large` for a message over 512 KiB.
   */
  async add(
    transaction: Connection | SqlTransaction,
    content: Pick<OutboxMessage, 'topic' | 'key' | 'data'>,
  ): Promise<string> {
    const table = this.#table
    const connection = table.joined(transaction, 'connection')
    const { topic, key, data } = content
    assertKnownOptions(content, contentNames)
    const id = randomId(table.world, 16)
    const lane = key === undefined ? id : digestOf(checkedName('key', key))
    const traceparent = currentTraceparent()
    const message: OutboxMessage = { id, topic: checkedName('topic', topic), key, data, traceparent }
    checkLoss('data', message)
    const text = textFromBytes(boundedJson('data', message, undefined, valueDialects.internal))
    const isSealed = (await this.#values.writingKey()) !== undefined
    const stored = isSealed ? this.#values.sealMessage(message, text) : text
    const insert = 'insert into TABLE (id, lane, message, failures, due_ms) values (?, ?, ?, 0, 0)'
    await table.query(connection, insert, id, lane, this.#owners.tagged(stored, isSealed))
    return id
  }

  /**
   * Lists the messages whose send attempts have all failed. They block later messages with the same key. `await`
   * gives the first 100.
   */
  deadLetters(): Listing<DeadLetter> {
    const lastSeqOf = new WeakMap<object, number>()
    const page = async (after = 0): Promise<readonly DeadLetter[]> => {
      const sql = `select seq, message, error from TABLE where due_ms = ? and seq > ? and ${this.#owners.isOwn} order by seq limit ${pageSize}`
      const { rows } = await this.#table.alone<OutboxRow>(sql, neverMs, after)
      const letters = rows.map((row) => this.#deadLetterIn(row))
      lastSeqOf.set(letters, Number(rows.at(-1)?.seq))
      return letters
    }
    return pagedListing(
      page,
      (letters) => letters,
      (letters) => (letters.length < pageSize ? undefined : page(lastSeqOf.get(letters))),
    )
  }

  /** A damaged row is listed without its data, so that it can be dropped. */
  #deadLetterIn(row: OutboxRow): DeadLetter {
    const stored = storedMessageIn(row.message)
    const { id, topic, key } = stored
    try {
      return {
        ...this.#values.openMessage(stored),
        ...failureIn({ error: this.#values.openError(id, row.error) }),
      }
    } catch (error) {
      if (!isAlthingError(error, 'corrupt')) throw error
      return { id, topic, key, data: undefined, error: errorText(error) }
    }
  }

  /** Sends a dead letter again. Returns false if none has this id. */
  async replayDeadLetter(id: string): Promise<boolean> {
    const sql = 'update TABLE set due_ms = 0, failures = 0 where due_ms = ? and id = ?'
    return (await this.#table.alone(sql, neverMs, checkedName('id', id))).changed > 0
  }

  /** Sends all dead letters again, and returns their number. */
  async retry(): Promise<number> {
    const sql = `update TABLE set due_ms = 0, failures = 0 where due_ms = ? and ${this.#owners.isOwn}`
    return (await this.#table.alone(sql, neverMs)).changed
  }

  /** Deletes a dead letter. Returns false if none has this id. */
  async dropDeadLetter(id: string): Promise<boolean> {
    const sql = 'delete from TABLE where due_ms = ? and id = ?'
    return (await this.#table.alone(sql, neverMs, checkedName('id', id))).changed > 0
  }
}
