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

/** What a change makes of what it finds: the value to write, or `undefined` to leave all as it is. */
export type Change<T> = (found: KeyValue | undefined) => { readonly write?: Operation; readonly result: T }

/** So often may others be faster: then `conflict`. */
const maxAttempts = 100

/**
 * Reads a key and writes it if nobody was faster; otherwise again, with what the refused transaction has read. `guess` saves the first read where it is
 * right. Linearizable: the read is confirmed by the write, or, where nothing is written, made anew.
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
