// Each block declares the data that it keeps, so that backup, migration, quotas and `doctor` need not know blocks.
import type { ByteString, KeySpan } from '../base/bytes.ts'
import type { KeyValue, LeaseId, Store } from './store.ts'
import type { World } from './world.ts'

/**
 * - `durable`: never on a lease.
 * - `expiring`: data whose lease, if it has one, is only its time to live.
 * - `process`: its lease, if it has one, belongs to a running process. The key means nothing without that process.
 * - `local`: describes this store or its disks, and means nothing in another.
 */
export type Lifetime = 'durable' | 'expiring' | 'process' | 'local'

/** The keys under one prefix, and how a migration treats them. */
export interface KeyFamily {
  /** In the prefix, `*` stands for one segment of the key. */
  readonly prefix: string
  readonly lifetime: Lifetime | ((kv: KeyValue) => Lifetime)
  /** Throws for a value that the block could not read. */
  readonly decode?: (kv: KeyValue) => unknown
  /** True if renewals restart the lease's TTL. A migration then keeps the whole TTL, not the remaining time. */
  readonly isRenewable?: boolean
  /** Set if the block derives an order or a token from revisions. A migration keeps that order under each prefix. */
  readonly order?: KeyOrder
  /** Rewrites a value that refers to revisions, at the end of a migration. */
  readonly rewrite?: (kv: KeyValue, move: Move) => Promise<Rewrite | undefined>
}

export interface KeyOrder {
  readonly by: 'createRevision' | 'modRevision'
  /** Whether the key may share a revision with earlier, smaller keys. That saves transactions. */
  readonly mayTie?: (kv: KeyValue) => boolean
}

/** The end of a migration, as a block sees it. */
export interface Move {
  /** The new store has all keys at this revision. */
  readonly newRevision: number
  /** Reads the old store, by default at its last revision. */
  keys(range: KeySpan, revision?: number): AsyncGenerator<KeyValue>
  /** Reads the new store, without values. */
  copies(keys: readonly ByteString[]): Promise<ReadonlyMap<ByteString, KeyValue>>
  /** Reports data that stays behind to the operator. */
  leave(what: string): void
}

export interface Rewrite {
  readonly key: ByteString
  /** The new value, stored as JSON. If absent, the key is deleted. */
  readonly record?: object
  /** The key's lease in the old store. */
  readonly lease?: LeaseId
}

/** Data that a block keeps in the engine's plain keys, or in store keys if the engine has none. */
export type PlainData = { readonly prefix: string; readonly storePrefix: string } & (
  | {
      /** A migration copies each value to a store key of the same name, which lives until this time. */
      untilMs(value: Uint8Array): number
    }
  | {
      /** A migration leaves the data behind, and reports it in these words. */
      readonly left: string
      /** True if the copied store keys have missed the changes since the old store began to use plain keys. */
      readonly isStaleInStore?: boolean
    }
)

/** Keys on the leases of hosts or workers. Each holds a `ProcessRecord`. */
export interface WorkerKeys {
  readonly kind: 'actors' | 'queue' | 'consumer' | 'stream' | 'compute' | 'cron' | 'replier' | 'sessions'
  /** `*` stands for one segment of the key, which names what the process runs. */
  readonly prefix: string
}

export interface BlockData {
  /** Keys that hold topic offsets. While any exists, topics cannot move to a log that renumbers them. */
  readonly offsetKeys?: { readonly prefix: string; readonly advice: string }
  /** The last family that matches a key describes it. */
  readonly keys: readonly KeyFamily[]
  /** Where `status`, `doctor` and the console find the versions of its processes. */
  readonly workers?: readonly WorkerKeys[]
  /** Prefix of the names of its topics. Of several blocks, the longest prefix wins. */
  readonly topics?: string
  /** Prefix of the keys of its blobs. */
  readonly blobs?: ByteString
  readonly plain?: PlainData
  /** Like {@link KeyFamily.rewrite}, for records that span several keys. */
  readonly rewrites?: (move: Move) => AsyncIterable<Rewrite>
  /** How an operator frees the block's space in a full store. `doctor` prints it. */
  readonly toFree?: string
  /** Checks what single keys cannot show, and resolves with the problems. Changes nothing. */
  check?(parts: { readonly store: Store; readonly world: World }): Promise<readonly string[]>
}
