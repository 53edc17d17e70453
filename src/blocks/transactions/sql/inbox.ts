import type { Duration } from '../../../core/base/duration.ts'
import { checkedName } from '../../../core/block/names.ts'
import { digestOf } from '../digest.ts'
import type { SqlTable, TableOptions } from './sql-table.ts'

export interface InboxOptions extends TableOptions {
  /** How long a message is remembered. Default `'7d'`. */
  readonly keepFor?: Duration
  /** The consumer's name. Messages are deduplicated separately for each name. Default `'default'`. */
  readonly consumer?: string
}

export const inboxColumns = 'id varchar(64) primary key'

/** Makes the effect of a message happen once, however often it is delivered. */
export class Inbox<Connection> {
  readonly #table: SqlTable<Connection>
  readonly #consumer: string
  readonly #keepMs: number

  constructor(table: SqlTable<Connection>, consumer: string, keepMs: number) {
    this.#table = table
    this.#consumer = consumer
    this.#keepMs = keepMs
  }

  /**
   * Runs `handle` in a transaction that also records the message id. Returns false, without running it, for a
   * duplicate.
   */
  async once(id: string, handle: (connection: Connection) => unknown): Promise<boolean> {
    const table = this.#table
    const row = { id: digestOf([this.#consumer, checkedName('id', id)]), due_ms: table.inMs(this.#keepMs) }
    const note = (connection: Connection) => table.addNew(connection, row)
    return await table.withRow(note, async (connection, isNew) => {
      if (isNew) await handle(connection)
      return isNew
    })
  }
}
