import { retryableConflict } from '../contracts/errors.ts'
import { writeTxn } from '../contracts/fenced-txn.ts'
import type { Fence, KeyValue, Operation, Store, WriteOptions } from '../contracts/store.ts'
import { untilAborted } from '../contracts/waiting.ts'
import { isAsRead, kvsOf } from './key-operations.ts'
import { withTurn } from './with-turn.ts'

export type { WriteOptions }

/** Write options with a single fence. `althing/coordination` exports this type as `WriteOptions`. */
export interface SingleFenceOptions extends WriteOptions {
  /** A fence from a lock or leadership. The write fails with `stale-token` if it is no longer held. */
  readonly fence?: Fence
}

/** Decides from the key's current value what to write. Without `write`, nothing changes. */
export type Change<T> = (found: KeyValue | undefined) => { readonly write?: Operation; readonly result: T }

/** After this many lost races, the call fails with `conflict`. */
const maxAttempts = 100

/**
 * A linearizable compare-and-swap loop on one key. After a lost race, it retries with the value that the failed
 * transaction read. A correct `guess` saves the first read. Even without a write, a transaction confirms the read.
 */
export async function compareAndWrite<T>(
  store: Store,
  key: string,
  change: Change<T>,
  options: WriteOptions = {},
  guess?: KeyValue,
): Promise<{ readonly result: T; readonly revision: number; readonly attempts: number }> {
  let found = guess ?? (await store.range({ key }, options)).kvs[0]
  return await withTurn(store, async (turn) => {
    for (let attempts = 1; attempts <= maxAttempts; attempts++) {
      const { write, result } = change(found)
      const then = write === undefined ? [] : [write]
      const otherwise = [{ op: 'range' as const, key }]
      const reply = await writeTxn(store, { compare: [isAsRead(key, found)], then, else: otherwise }, options)
      if (reply.succeeded) return { result, revision: reply.revision, attempts }
      found = kvsOf(reply)[0]
      await untilAborted(turn(key), options.signal)
    }
    throw retryableConflict(
      `could not update ${key}: all ${maxAttempts} attempts conflicted with other writes`,
      { key },
    )
  })
}
