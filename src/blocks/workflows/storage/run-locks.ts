// The locks of `workflow.lock`. Users compare a lock's fence in their own transactions, so it is always a store key.
import { deleteKey, readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { keySegment } from '../../../core/block/names.ts'
import type { CallOptions, Fence, KeyValue, Operation, Store } from '../../../core/contracts/store.ts'
import type { RunHead } from './run-store.ts'

export interface HeldLock extends Fence {
  /** The path of the run that holds the lock. */
  readonly holder: string
  readonly modRevision: number
}

export const lockKeyOf = (name: string, field = 'name'): string =>
  `/althing/transactions/locks/${keySegment(field, name)}`

export function lockIn(kv: KeyValue): HeldLock {
  return { key: kv.key, token: kv.createRevision, holder: recordIn(kv), modRevision: kv.modRevision }
}

export async function readLock(
  store: Store,
  key: string,
  options?: CallOptions,
): Promise<HeldLock | undefined> {
  const [kv] = await readKeys(store, [key], options)
  return kv && lockIn(kv)
}

/** The writes that release the locks which this run holds now. */
export async function lockReleases(store: Store, run: RunHead, options?: CallOptions): Promise<Operation[]> {
  const locks = await readKeys(store, run.record.effects.locks ?? [], options)
  return locks.flatMap((kv) => (kv && recordIn(kv) === run.path ? [deleteKey(kv.key)] : []))
}
