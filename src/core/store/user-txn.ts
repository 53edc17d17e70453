// Transactions that users hand to a lock, a job or a task.
import { invalidArgument, isAlthingError, refusal } from '../contracts/errors.ts'
import type { CallOptions, Compare, Fence, Operation, Store, TxnRequest } from '../contracts/store.ts'
import { withEncodedKeys } from './keys.ts'
import { Transaction } from './typed-store.ts'

/**
 * Store writes to commit together with the result of a job or task: a list of operations, a
 * `store.transaction()`, or a request such as that of `queue.writes()`.
 */
export type EndWrites = readonly Operation[] | TxnRequest | { readonly request: TxnRequest }

/** Converts a user's writes to a request. Throws `invalid-argument`, also for a promise that nobody awaited. */
export function userTxn(given: EndWrites, field = 'request'): TxnRequest {
  if (typeof given === 'object' && given !== null) {
    if ('request' in given) return given.request
    if (Symbol.iterator in given) return { then: Array.from(given, withEncodedKeys) }
    const { compare = [], then = [], else: otherwise = [] } = given
    const isRequest =
      'then' in given || 'compare' in given || 'else' in given || Object.keys(given).length === 0
    if (isRequest && [compare, then, otherwise].every(Array.isArray))
      return {
        compare: compare.map(withEncodedKeys),
        then: then.map(withEncodedKeys),
        else: otherwise.map(withEncodedKeys),
      }
  }
  throw invalidArgument(field, given, 'a list of operations, or a store.transaction()')
}

/** Like {@link userTxn}, for writes that join another commit, which has no room for an `else` branch. */
export function endTxn(writes: EndWrites): {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
} {
  const { compare = [], then = [], else: otherwise = [] } = userTxn(writes, 'writes')
  if (otherwise.length === 0) return { compare, then }
  throw invalidArgument(
    'writes',
    writes,
    'a list of operations, or a store.transaction() without an else branch',
  )
}

/**
 * Checks that a typed transaction belongs to the fence's store: its client must see the fence. The promise rejects
 * with `stale-token`, and may be awaited later. Returns `undefined` if there is nothing to check.
 */
export function assertSameStore(
  given: EndWrites,
  fence: Fence,
  own?: Store,
  options?: CallOptions,
): Promise<void> | undefined {
  if (!(given instanceof Transaction) || Transaction.storeOf(given) === own) return undefined
  const check = Transaction.storeOf(given)
    .range({ key: fence.key, keysOnly: true }, options)
    .then(
      ({ kvs }) => {
        if (kvs[0]?.createRevision === fence.token) return
        throw refusal(
          'stale-token',
          `the transaction's store does not have ${fence.key}: it is another store, or the fencing token is stale`,
        )
      },
      (error: unknown) => {
        // A handler may close its own client before it returns.
        if (!isAlthingError(error, 'closed')) throw error
      },
    )
  check.catch(() => {})
  return check
}
