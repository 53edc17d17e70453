export { type FencedTxnRequest, fenceCompare, fencedTxn, staleToken } from '../contracts/fenced-txn.ts'
export type { Fence } from '../contracts/store.ts'

/**
 * A fencing token in the form that external resources check. `kind` is absent for an exclusive holder,
 * `'shared'` for a read lock, and `'member'` for a semaphore permit. For permits, `live` lists all holders'
 * tokens at revision `asOf`.
 */
export type FenceStamp =
  | { readonly token: number; readonly kind?: undefined }
  | { readonly token: number; readonly kind: 'shared' }
  | {
      readonly token: number
      readonly kind: 'member'
      readonly asOf: number
      readonly live: readonly number[]
    }
