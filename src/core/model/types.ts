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
 * A command of the store model, as the replicated log holds it. Its stamp makes a retry harmless: the model caches
 * each reply until the client acknowledges it, and answers a repeat from that cache.
 */
export type StoreCommand = (SessionStamp & StoreMutation) | FormedCommand<typeof unstampedForms>

/** A hash of the store's state. Replicas that have applied the same log entries must have the same hash. */
export interface StateHash {
  readonly revision: number
  /** A hash of the keys, leases and revision, as 16 hexadecimal digits. Compaction does not affect it. */
  readonly hash: string
  /** A hash of each session's owner, last use, acknowledged sequence, and the count and size of its replies. */
  readonly sessionsHash: string
}

type FormedCommand<Forms extends Readonly<Record<string, { readonly fields: Fields }>>> = {
  [Type in keyof Forms]: { readonly type: Type } & ValuesOf<Forms[Type]['fields']>
}[keyof Forms]

type FormedReply<Forms extends Readonly<Record<string, { readonly reply: Fields }>>> = {
  [Type in keyof Forms]: { readonly ok: true; readonly type: Type } & ValuesOf<Forms[Type]['reply']>
}[keyof Forms]

export interface SessionStamp {
  /** The session id, or 0 for a command that is not deduplicated. */
  readonly session: number
  /** The command's sequence number within its session. Commands may arrive out of order. */
  readonly sequence: number
  /** The sequence number up to which the client has received all replies, so the model can discard them. */
  readonly acknowledged: number
}

export type StoreMutation =
  | {
      readonly type: 'txn'
      readonly compare: readonly Compare[]
      readonly then: readonly Operation[]
      readonly else: readonly Operation[]
      /** True if the leader has built and validated it, so that it may exceed the limits for clients. */
      readonly isBulk?: true
      /**
       * Describes the keys that get sequence numbers from a counter, like ZooKeeper's sequential nodes. If it
       * is present, even empty, the transaction is encoded in the extended ("wide") format.
       */
      readonly numberings?: readonly Numbering[]
    }
  | (FormedCommand<typeof mutationForms> & {
      /** For `compact`: a store that has not reached the revision skips ahead to it. */
      readonly isSkip?: true
    })

/** A command's reply. A rejected command changes nothing, and has the same cached error on every replica. */
export type StoreReply =
  | { readonly ok: true; readonly type: 'txn'; readonly reply: TxnReply }
  | FormedReply<typeof mutationForms & typeof unstampedForms>
  | { readonly ok: false; readonly error: ErrorJson }

/** The changes made by one command, which drive watches and lease timers. */
export interface StoreChange {
  /** The store's revision after the command. */
  readonly revision: number
  /** This revision's events, sorted by key. Each has `previous` if the key existed before. */
  readonly events: readonly WatchEvent[]
  /** Large range deletes in a disk-backed store. The keys that they deleted are not listed in `events`. */
  readonly removals?: readonly Removal[]
  readonly leasesGranted: readonly { readonly lease: LeaseId; readonly ttlMs: number }[]
  readonly leasesEnded: readonly LeaseId[]
  /** The new oldest readable revision, if this command compacted the history. */
  readonly compactRevision?: number
}

/** Read-only access to the store's state, at the current or an older revision. Failures throw `AlthingError`. */
export interface StoreReader {
  readonly revision: number
  readonly compactRevision: number
  readonly versions: VersionMap
  readonly history: History
  /** Reads a key or a range of keys. */
  range(request: RangeRequest): RangeReply
  /** Lists all leases. */
  leases(): readonly LeaseStatus[]
  /** Returns a range's events from `from` to `to` inclusive. Throws `compacted` unless `from > compactRevision`. */
  eventsBetween(range: { key: string; end?: string | null }, from: number, to: number): readonly StoreChange[]
}
