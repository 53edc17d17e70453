import { assertKnownOptions, refuseOption } from '../../../core/contracts/known-options.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { checkedKey } from '../../../core/block/idempotency-key.ts'
import type { SqlTable, TableOptions } from '../../workflows/sql/sql-table.ts'
import type { SqlTransactionSettings } from '../../workflows/sql/transaction-options.ts'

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
  readonly #qualified: SqlTable<Connection>
  readonly #consumer: string
  readonly #keepMs: number

  constructor(table: SqlTable<Connection>, consumer: string, keepMs: number, qualified = table) {
    this.#qualified = qualified
    this.#table = table
    this.#consumer = consumer
    this.#keepMs = keepMs
  }

  /**
   * Records the message id in your open `transaction`, and runs `handle`. Returns false, without running it,
   * for a duplicate. If `handle` throws, roll the transaction back.
   * @throws `invalid-argument` if `transaction` is a pool.
   */
  once<Transaction extends Connection | SqlTransaction>(
    id: string,
    handle: (transaction: Transaction) => unknown,
    options: { readonly transaction: Transaction },
  ): Promise<boolean>
  /**
   * Runs `handle` in a new transaction that also records the message id. Returns false, without running it,
   * for a duplicate. With `isolation`, a serialization failure or deadlock runs `handle` again.
   */
  once(
    id: string,
    handle: (connection: Connection) => unknown,
    options?: Pick<SqlTransactionSettings, 'isolation' | 'signal'>,
  ): Promise<boolean>
  async once(
    id: string,
    handle: (connection: Connection) => unknown,
    options: SqlTransactionSettings & { readonly transaction?: unknown } = {},
  ): Promise<boolean> {
    assertKnownOptions(options, ['transaction', 'isolation', 'signal'])
    const { transaction, ...settings } = options
    const table = transaction === undefined ? this.#table : this.#qualified
    const row = { id: digestOf([this.#consumer, checkedKey('id', id)]), due_ms: table.inMs(this.#keepMs) }
    const recordId = (connection: Connection) => table.addNew(connection, row)
    const work = async (connection: Connection, isNew: boolean): Promise<boolean> => {
      if (isNew) await handle(connection)
      return isNew
    }
    if (transaction === undefined) return await table.withRow(recordId, work, settings)
    for (const name of ['isolation', 'signal']) refuseOption('inbox.once in your transaction', options, name)
    const connection = table.joined(transaction, 'transaction')
    // This is not awaited, since the caller may hold the pool's last connection.
    table
      .prune()
      .catch((error: unknown) => reportFailure(table.world, 'could not delete expired inbox rows', error))
    const isNew = await recordId(connection)
    try {
      return await work(connection, isNew)
    } catch (error) {
      // A caller that catches this error and commits must not mark the message as handled.
      await table.afterWork(connection, 'delete from TABLE where id = ?', row.id).catch(() => {})
      throw error
    }
  }
}
