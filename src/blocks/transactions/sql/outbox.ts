import { parseExactJson } from '../../../core/base/exact-json.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedName, randomId } from '../../../core/block/names.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { digestOf } from '../digest.ts'
import { inputText } from '../json-text.ts'
import type { OutboxMessage, OutboxRow, RelayOptions } from './relay.ts'
import { neverMs, type SqlTable } from './sql-table.ts'

/** `lane` is a hash of the key. `due_ms` is the time of the next attempt. */
export const outboxColumns =
  'seq SERIAL, id varchar(64) not null, lane varchar(64) not null, message TEXT not null, failures integer not null, error TEXT'

export interface Running extends AsyncDisposable {
  /** Stops the background work, and waits for it to end. */
  close(): Promise<void>
}

/** Messages that are sent if, and only if, the user's own transaction commits. */
export class Outbox<Connection> {
  readonly #table: SqlTable<Connection>
  /**
   * Starts a relay, which sends the stored messages until it is closed. Start one in every instance; only one
   * is active at a time.
   */
  readonly relay: (options?: RelayOptions) => Running

  constructor(table: SqlTable<Connection>, relay: Outbox<Connection>['relay']) {
    this.#table = table
    this.relay = relay
  }

  /** Adds a row on the connection of your open transaction. Resolves with the id of the message. */
  async add(
    connection: Connection,
    { topic, key, data }: Pick<OutboxMessage, 'topic' | 'key' | 'data'>,
  ): Promise<string> {
    const table = this.#table
    // A pool has `query` too, but would write outside the transaction.
    if (
      typeof connection !== 'object' ||
      connection === null ||
      'idleCount' in connection ||
      'getConnection' in connection
    )
      throw invalidArgument(
        'connection',
        typeof connection,
        'the connection of your transaction, not the pool',
      )
    const id = randomId(table.world, 16)
    const lane = key === undefined ? id : digestOf(checkedName('key', key))
    const message: OutboxMessage = {
      id,
      topic: checkedName('topic', topic),
      key,
      data,
      traceparent: currentTraceparent(),
    }
    const text = inputText('data', message)
    await table.query(
      connection,
      'insert into TABLE (id, lane, message, failures, due_ms) values (?, ?, ?, 0, 0)',
      id,
      lane,
      text,
    )
    return id
  }

  /**
   * Lists the first 100 messages whose send attempts have all failed. They block later messages with the same
   * key.
   */
  async parked(): Promise<readonly (OutboxMessage & { readonly error: string })[]> {
    const { rows } = await this.#table.alone<OutboxRow>(
      'select message, error from TABLE where due_ms = ? order by seq limit 100',
      neverMs,
    )
    return rows.map(({ message, error }) => ({ ...(parseExactJson(message) as OutboxMessage), error }))
  }

  /** Sends all parked messages again. Resolves with their number. */
  async retry(): Promise<number> {
    return (await this.#table.alone('update TABLE set due_ms = 0, failures = 0 where due_ms = ?', neverMs))
      .changed
  }

  /** Deletes a parked message. Returns false if none has this id. */
  async discard(id: string): Promise<boolean> {
    const sql = 'delete from TABLE where due_ms = ? and id = ?'
    return (await this.#table.alone(sql, neverMs, checkedName('id', id))).changed > 0
  }
}
