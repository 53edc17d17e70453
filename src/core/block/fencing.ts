export { type FencedTxnRequest, fenceCompare, fencedTxn, staleToken } from '../contracts/fenced-txn.ts'
export type { Fence } from '../contracts/store.ts'

/**
 * What a hold shows to a resource outside the store (`guards/`), so that it can tell a former holder from the present ones. A fence will do where
 * one at a time holds the right. `kind` `'shared'`: a read hold, one of many. `'member'`: a permit of a semaphore; the tokens in `live` are those that
 * held at revision `asOf`, and the only ones that the resource has to admit as far as that revision tells.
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
