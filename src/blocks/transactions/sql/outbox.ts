import { parseExactJson } from '../../../core/base/exact-json.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { keeps } from '../../../core/contracts/compatibility.ts'
import { warnOfUnknownOptions } from '../../../core/contracts/known-options.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { digestOf } from '../digest.ts'
import { inputText } from '../json-text.ts'
import { type OutboxOwners, tagColumn, withoutTags } from './outbox-owners.ts'
import type { OutboxMessage, OutboxRow, RelayOptions } from './relay.ts'
import { neverMs, type SqlTable } from './sql-table.ts'

/** `lane` is a hash of the key. `due_ms` is the time of the next attempt. */
export const outboxColumns =
  'seq SERIAL, id varchar(64) not null, lane varchar(64) not null, message TEXT not null, failures integer not null, error TEXT'

export interface Running extends AsyncDisposable {
  /** Stops the background work, and waits for it to end. */
  close(): Promise<void>
}

/** A transactional outbox. Its messages are sent at least once, and only if your SQL transaction commits. */
export class Outbox<Connection> {
  readonly #table: SqlTable<Connection>
  readonly #owners: OutboxOwners
  /**
   * Starts a relay, which sends the stored messages until it is closed. Start one in every instance; only one
   * is active at a time.
   */
  readonly relay: (options?: RelayOptions) => Running

  constructor(table: SqlTable<Connection>, relay: Outbox<Connection>['relay'], owners: OutboxOwners) {
    this.#owners = owners
    this.#table = table
    this.relay = relay
  }

  /**
   * Adds a message in your open transaction, and returns its id. On PostgreSQL, the transaction may come from
   * `pg`, postgres.js, Kysely, Drizzle, Knex, Prisma or Sequelize.
   * @throws `invalid-argument` if `transaction` is a pool, or `too-large` for a message over 512 KiB.
   */
  async add(
    transaction: Connection | SqlTransaction,
    content: Pick<OutboxMessage, 'topic' | 'key' | 'data'>,
  ): Promise<string> {
    const table = this.#table
    const connection = table.joined(transaction, 'connection')
    const { topic, key, data } = content
    warnOfUnknownOptions({ ...content, fence: undefined }, ['topic', 'key', 'data'])
    const id = randomId(table.world, 16)
    const lane = key === undefined ? id : digestOf(checkedName('key', key))
    const message: OutboxMessage = {
      id,
      topic: checkedName('topic', topic),
      key,
      data,
      traceparent: currentTraceparent(),
    }
    const text = inputText({}, 'data', checkLoss(table.world, 'data', message))
    const shadow = keeps(table.world, 'outbox-schema') ? await table.shadowIn(connection) : undefined
    await (shadow ?? table).query(
      connection,
      'insert into TABLE (id, lane, message, failures, due_ms) values (?, ?, ?, 0, 0)',
      id,
      lane,
      // This outbox's relay never reads another schema, so a tag would only keep that schema's relay away.
      shadow === undefined ? this.#owners.tagged(text) : text,
    )
    return id
  }

  /**
   * Lists the first 100 messages whose send attempts have all failed. They block later messages with the same
   * key.
   */
  async parked(): Promise<readonly (OutboxMessage & { readonly error: string })[]> {
    const { rows } = await this.#table.alone<OutboxRow>(
      `select message, error from TABLE where due_ms = ? and ${await this.#isOwn()} order by seq limit 100`,
      neverMs,
    )
    return rows.map(({ message, error }) => ({ ...(parseExactJson(message) as OutboxMessage), error }))
  }

  /**
   * Sends again all messages that were set aside (parked) after their attempts had failed. Resolves with
   * their number.
   */
  async retry(): Promise<number> {
    const sql = `update TABLE set due_ms = 0, failures = 0 where due_ms = ? and ${await this.#isOwn()}`
    return (await this.#table.alone(sql, neverMs)).changed
  }

  /**
   * Deletes a message that was set aside (parked) after its attempts had failed. Returns false if none has
   * this id.
   */
  async discard(id: string): Promise<boolean> {
    const sql = 'delete from TABLE where due_ms = ? and id = ?'
    return (await this.#table.alone(sql, neverMs, checkedName('id', id))).changed > 0
  }

  /** A SQL condition that excludes the parked messages of other outboxes. */
  async #isOwn(): Promise<string> {
    const sql = `select distinct ${tagColumn} as tag from TABLE where due_ms = ? and ${tagColumn} like 'outbox:%'`
    const { rows } = await this.#table.alone<{ tag: string }>(sql, neverMs)
    return withoutTags(await this.#owners.relayedByOthers(rows.map(({ tag }) => tag)))
  }
}
