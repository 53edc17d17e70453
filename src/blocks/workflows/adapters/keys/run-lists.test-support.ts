import { putJson, readKeys, recordIn } from '../../../../core/block/key-operations.ts'
import type { KeyValue, Store } from '../../../../core/contracts/store.ts'
import type { TransactionService } from '../../../transactions/transaction-service.ts'
import { fated } from '../../storage/run-search-cases.test-support.ts'
import type { RecordValue } from './stored-record.ts'
import { keys, transactionsPrefix } from './run-keys.ts'

/** Makes searches use the lists, and turns the repair off. So they show just what the commits wrote. */
export async function trustLists(store: Store): Promise<void> {
  const repair = { isBuilt: true, dueMs: Number.MAX_SAFE_INTEGER }
  await store.txn({ then: [putJson(`${transactionsPrefix}list-repair`, repair)] })
}

/** Closes the service, and returns what stores ended runs without entries. One in seven has failed. */
export async function copyRuns(workflows: TransactionService, store: Store) {
  const orders = workflows.open('order', fated)
  const ids = ['fail', 'complete'] as const
  for (const id of ids) await orders.run(id, { id }).catch(() => {})
  await workflows.close()
  const paths = ids.map((id) => `${keys.ended}order/${id}`)
  const [failed, completed] = ((await readKeys(store, paths)) as KeyValue[]).map(recordIn<RecordValue>)
  return async (from: number, end: number, keyCount: number): Promise<void> => {
    const put = (i: number) => {
      const record = (i % 7 === 0 ? failed : completed) as RecordValue
      const labels = {
        turn: { key: `key-${i % keyCount}`, job: '' },
        tags: i % 3 === 0 ? ['web'] : undefined,
      }
      const copy = { ...record, ...labels, atMs: record.atMs + 1_000 + i, isListed: undefined }
      return putJson(`${keys.ended}order/${(i * 7919) % 10_007}`, copy)
    }
    for (let i = from; i < end; i += 100)
      await store.txn({ then: Array.from({ length: 100 }, (_, n) => put(i + n)) })
  }
}
