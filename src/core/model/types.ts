import type {
  Compare,
  LeaseId,
  LeaseStatus,
  Operation,
  RangeReply,
  RangeRequest,
  TxnReply,
  WatchEvent,
} from '../contracts/store.ts'
import type { ErrorJson } from '../contracts/errors.ts'
import type { Fields, mutationForms, unstampedForms, ValuesOf } from './command-forms.ts'
import type { History } from './history.ts'
import type { Removal } from './removal.ts'
import type { VersionMap } from './version-map.ts'
import type { Numbering } from './wide-txn.ts'

/**
 * A command of the store model: what the replicated log holds. `session` and `sequence` make a retry harmless: the model keeps the reply of
 * each command of a session until the client says (by `acknowledged`) that it has it, and answers a repeated one from there.
 */
export type StoreCommand = (SessionStamp & StoreMutation) | FormedCommand<typeof unstampedForms>

/** What every replica that has applied the same entries must agree on. */
export interface StateHash {
  readonly revision: number
  /** Of the keys (with revisions, versions, leases), the leases and the revision; not of the history: when it was compacted does not show. 16 hexadecimal digits. */
  readonly hash: string
  /** Of the sessions: owner, last use, acknowledged, number and bytes of the replies kept. */
  readonly sessionsHash: string
}

type FormedCommand<Forms extends Readonly<Record<string, { readonly fields: Fields }>>> = {
  [Type in keyof Forms]: { readonly type: Type } & ValuesOf<Forms[Type]['fields']>
}[keyof Forms]

type FormedReply<Forms extends Readonly<Record<string, { readonly reply: Fields }>>> = {
  [Type in keyof Forms]: { readonly ok: true; readonly type: Type } & ValuesOf<Forms[Type]['reply']>
}[keyof Forms]

export interface SessionStamp {
  /** 0: no session, and no protection against a repeated application. */
  readonly session: number
  /** Grows by one with each command of the session; commands may arrive in another order. */
  readonly sequence: number
  /** Every reply with a sequence up to here has reached the client: the model may forget it, and answers no repeat of it. */
  readonly acknowledged: number
}

export type StoreMutation =
  | {
      readonly type: 'txn'
      readonly compare: readonly Compare[]
      readonly then: readonly Operation[]
      readonly else: readonly Operation[]
      /** Made and checked by a leader; see `bulk-txn.ts`. */
      readonly isBulk?: true
      /** Present, if only empty, in a wide transaction; see `wide-txn.ts`. */
      readonly numberings?: readonly Numbering[]
    }
  | FormedCommand<typeof mutationForms>

/** A refused command changes nothing and is a reply like any other: the same on every replica, and kept for repeats. */
export type StoreReply =
  | { readonly ok: true; readonly type: 'txn'; readonly reply: TxnReply }
  | FormedReply<typeof mutationForms & typeof unstampedForms>
  | { readonly ok: false; readonly error: ErrorJson }

/** What one applied command changed: the raw material of watches, and of the timers of leases. */
export interface StoreChange {
  /** The store's revision afterwards. */
  readonly revision: number
  /** Events of this one revision, ordered by key; empty when no key changed. Each `put` and `delete` carries `previous` when there was one. */
  readonly events: readonly WatchEvent[]
  /** Large deletes of a store on disk. Their keys are not among the `events`. */
  readonly removals?: readonly Removal[]
  readonly leasesGranted: readonly { readonly lease: LeaseId; readonly ttlMs: number }[]
  readonly leasesEnded: readonly LeaseId[]
  /** Set when the compact revision moved. */
  readonly compactRevision?: number
}

/** Reads never change the model and are made on its current state (or at an older revision). Failures throw `AlthingError`. */
export interface StoreReader {
  readonly revision: number
  readonly compactRevision: number
  readonly versions: VersionMap
  readonly history: History
  range(request: RangeRequest): RangeReply
  leases(): readonly LeaseStatus[]
  /**
   * Events of the revisions `from..to` (both included) in a range, grouped by revision. Throws `compacted` when `from` is below what is kept
   * (`from` must be > compactRevision).
   */
  eventsBetween(range: { key: string; end?: string | null }, from: number, to: number): readonly StoreChange[]
}
