import type { ByteString } from '../base/bytes.ts'
import type { KeyValue, Store } from './store.ts'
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
}

/** What data a block has, and where. Backup, migration, quotas and `doctor` work from this. */
export interface BlockData {
  /** The last family that matches a key describes it. */
  readonly keys: readonly KeyFamily[]
  /** Prefix of the names of its topics. Of several blocks, the longest prefix wins. */
  readonly topics?: string
  /** Prefix of the keys of its blobs. */
  readonly blobs?: ByteString
  /** Checks what single keys cannot show, and resolves with the problems. Changes nothing. */
  check?(parts: { readonly store: Store; readonly world: World }): Promise<readonly string[]>
}
