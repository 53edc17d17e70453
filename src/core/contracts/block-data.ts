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

export interface KeyFamily {
  /** `*` stands for one segment of the key. */
  readonly prefix: string
  readonly lifetime: Lifetime | ((kv: KeyValue) => Lifetime)
  /** Throws for a value that the block could not read. */
  readonly decode?: (kv: KeyValue) => unknown
  /** Its lease is renewed by its own ttl, so a migration keeps the whole ttl and not the remaining time. */
  readonly isRenewable?: boolean
  /** The block reads an order or a token from revisions. A migration keeps the order under each prefix, with higher revisions. */
  readonly order?: KeyOrder
  /** For a value that refers to revisions: what it must be after a migration. */
  readonly rewrite?: (kv: KeyValue, move: Move) => Promise<Rewrite | undefined>
}

export interface KeyOrder {
  readonly by: 'createRevision' | 'modRevision'
  /** Whether it may share a revision with earlier, smaller keys. That saves transactions. */
  readonly mayTie?: (kv: KeyValue) => boolean
}

/** The end of a migration, as a block sees it. */
export interface Move {
  /** The new store has all keys at this revision. */
  readonly newRevision: number
  /** Reads the old store, by default as it ended. */
  keys(range: KeySpan, revision?: number): AsyncGenerator<KeyValue>
  /** Reads the new store, without values. */
  copies(keys: readonly ByteString[]): Promise<ReadonlyMap<ByteString, KeyValue>>
  /** Tells the operator of something that stays behind. */
  leave(what: string): void
}

export interface Rewrite {
  readonly key: ByteString
  /** Stored as JSON. Absent: the key is deleted. */
  readonly record?: object
  /** Of the old store. */
  readonly lease?: LeaseId
}

/** Data that a block keeps in an engine's plain keys where there are such, and else in store keys. */
export type PlainData = { readonly prefix: string; readonly storePrefix: string } & (
  | {
      /** A migration copies each value to a store key of the same name, which lives until this time. */
      untilMs(value: Uint8Array): number
    }
  | {
      /** A migration leaves it behind, and says so in these words. */
      readonly left: string
      /** Store keys that were copied have missed changes since the old store began to use plain keys. */
      readonly isStaleInStore?: boolean
    }
)

/** Keys on the leases of hosts or workers. Each holds a `ProcessRecord`. */
export interface WorkerKeys {
  readonly kind: 'actors' | 'queue' | 'consumer' | 'stream' | 'compute' | 'cron' | 'replier' | 'sessions'
  /** `*` stands for one segment of the key, which names what the process runs. */
  readonly prefix: string
}

/** What data a block has, and where. Backup, migration, quotas and `doctor` work from this. */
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
  /** As {@link KeyFamily.rewrite}, for records that span several keys. */
  readonly rewrites?: (move: Move) => AsyncIterable<Rewrite>
  /** How an operator frees its room in a full store. `doctor` prints it. */
  readonly toFree?: string
  /** Checks what single keys cannot show, and resolves with the problems. Changes nothing. */
  check?(parts: { readonly store: Store; readonly world: World }): Promise<readonly string[]>
}
