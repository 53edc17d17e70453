import { deleteKey } from '../../core/block/key-operations.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { decodeRecord, decodeState, historyRange, runKey, scheduleKey } from './cron-keys.ts'
import { CronChange } from './cron-state.ts'
import type { CronActive, CronRecord } from './cron-types.ts'
import { writeChange } from './write-change.ts'

/**
 * Puts a claimed cron run whose handler was never called back in the wait queue. Returns whether it did. Idempotent.
 * Call it only after the claim's lease has ended in the store, so that the claim cannot arrive later.
 */
export async function returnRun(store: Store, name: string, run: CronActive): Promise<boolean> {
  const isOwn = ({ id, attempt, by, startedMs }: CronActive | CronRecord): boolean =>
    id === run.id && attempt === run.attempt && by === run.by && startedMs === run.startedMs
  for (;;) {
    const [kv] = (await store.range({ key: scheduleKey(name) })).kvs
    if (kv === undefined) return false
    const change = new CronChange(decodeState(kv))
    const { running, waiting } = change.state
    let record: KeyValue | undefined
    if (running.some(isOwn)) {
      // If the run's key exists, another instance with the same name has claimed it.
      if ((await store.range({ key: runKey(name, run), keysOnly: true })).kvs.length > 0) return false
    } else {
      if ([...running, ...waiting].some(({ id }) => id === run.id)) return false
      // Another instance may have seen the lease end, and recorded the run as interrupted.
      const { kvs } = await store.range({ ...historyRange(name), order: 'descending', skipCount: true })
      record = kvs.find((each) => decodeRecord(each)?.id === run.id)
      const last = record && decodeRecord(record)
      if (last?.outcome !== 'interrupted' || !isOwn(last)) return false
    }
    change.putBack(run)
    const erased = record === undefined ? [] : [deleteKey(record.key)]
    if ((await writeChange(store, name, change, kv.modRevision, erased)).succeeded) return true
  }
}
