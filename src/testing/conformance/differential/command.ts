import type { ByteString } from '../../../core/base/bytes.ts'
import type { CompareOp, KeyRange } from '../../../core/contracts/store.ts'

/**
 * A random command of a differential test. It refers to revisions and leases relatively, so it stays valid
 * when earlier commands are removed.
 */
export type DrawnCommand = { readonly via: number } & (
  | ({ readonly type: 'txn' } & DrawnTxn)
  | ({ readonly type: 'range' } & DrawnRange)
  | { readonly type: 'grant'; readonly ttlMs: number }
  | { readonly type: 'renew'; readonly lease: LeaseReference }
  | { readonly type: 'renewMany'; readonly leases: readonly LeaseReference[] }
  | { readonly type: 'revoke'; readonly lease: LeaseReference }
  | { readonly type: 'leases' }
  | { readonly type: 'compact'; readonly at: RevisionReference }
  | ({ readonly type: 'watch' } & DrawnWatch)
  /** Cancels an earlier watch, counting back from the latest. */
  | { readonly type: 'closeWatch'; readonly ago: number }
  /** Grants a lease, attaches the keys to it, and waits for it to expire. */
  | { readonly type: 'lapse'; readonly keys: readonly ByteString[] }
)

/** The revision that is `back` revisions before the latest. Negative values refer to the future. */
export type RevisionReference = { readonly back: number }

/** The lease granted `ago` grants earlier, or `'unknown'` for one that was never granted. */
export type LeaseReference = { readonly ago: number } | 'unknown'

export interface DrawnTxn {
  readonly compare: readonly DrawnCompare[]
  readonly then: readonly DrawnOperation[]
  readonly else: readonly DrawnOperation[]
}

export interface DrawnWatch {
  readonly keys: KeyRange
  readonly from?: RevisionReference
  readonly previous: boolean
}

export interface DrawnRange {
  readonly keys: KeyRange
  readonly limit: number
  readonly order: 'ascending' | 'descending'
  readonly keysOnly: boolean
  readonly countOnly: boolean
  readonly at?: RevisionReference
}

export type DrawnOperation =
  | ({ readonly op: 'range' } & DrawnRange)
  | {
      readonly op: 'put'
      readonly key: ByteString
      readonly value: ByteString
      readonly lease: LeaseReference | 'none' | 'keep'
      readonly previous: boolean
    }
  | { readonly op: 'delete'; readonly keys: KeyRange; readonly previous: boolean }

export type DrawnCompare = { readonly key: ByteString } & (
  | { readonly target: 'value'; readonly op: CompareOp; readonly value: ByteString }
  | { readonly target: 'version'; readonly op: CompareOp; readonly value: number }
  | {
      readonly target: 'createRevision' | 'modRevision'
      readonly op: CompareOp
      readonly value: RevisionReference | 0
    }
  | { readonly target: 'lease'; readonly op: '=' | '!='; readonly value: LeaseReference | 'none' }
)
