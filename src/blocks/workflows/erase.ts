import { deleteKey, writtenAt } from '../../core/block/key-operations.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { deleteHistory, readSaga } from './history.ts'
import { hasEnded, keys, placeOf } from './saga-record.ts'
import { indexedStatesOf } from './state-index.ts'

/** The result of a step that took an update begins with the id of its reply. */
const updateId = /^\{"id":"([\da-f]{64})"/

/** Deletes an ended saga, after its children and replies, so that a repeat finds the rest. `mail` identifies a child. */
export async function erase(
  store: Store,
  path: string,
  options: CallOptions,
  mail?: string,
): Promise<boolean> {
  for (;;) {
    const found = await readSaga(store, path, options)
    if (found === undefined) return false
    const [{ key, modRevision }, { record }] = [found.kv, found.history]
    if (mail !== undefined && record.parent?.mail !== mail) return false
    const { name, id } = placeOf(path)
    if (!hasEnded(record))
      throw refusal('conflict', `cannot erase ${name} ${id}, because it has not ended; terminate it first`, {
        name,
        id,
      })
    for (const { kind, child, result = '' } of record.steps) {
      if (child !== undefined) await erase(store, child.path, options, child.mail)
      const reply = kind === 'wait' ? updateId.exec(result)?.[1] : undefined
      if (reply !== undefined) await store.txn({ then: [deleteKey(keys.replies + reply)] }, options)
    }
    const entries = indexedStatesOf(record).map((state) => deleteKey(`${keys.index}${state}/${path}`))
    const then = [deleteKey(key), ...deleteHistory(record), ...entries]
    if ((await store.txn({ compare: [writtenAt(key, modRevision)], then }, options)).succeeded) return true
  }
}
