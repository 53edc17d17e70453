import type { Entry, HardState, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { SnapshotReader } from '../snapshots/reader.ts'
import type { SnapshotReceiver } from '../snapshots/receiver.ts'
import type { StorageIdentity } from '../wal/identity.ts'
import type { WalOptions } from '../wal/write-ahead-log.ts'

export type { SnapshotReader, SnapshotReceiver, StorageIdentity }

/**
 * Stores a group's log and snapshots. After a failed write or sync, every call rejects with `disk-failed`,
 * and the node must stop. After `close`, calls reject with `closed`.
 */
export interface RaftStorage {
  /**
   * Appends entries in call order, and resolves once they are durable. Concurrent calls share one write
   * (group commit). An entry replaces the log from its index on. A rejection means that the storage has
   * failed permanently. The caller must limit pending data.
   */
  append(batch: { readonly hardState?: HardState; readonly entries: readonly Entry[] }): Promise<void>
  /** Frees the entries up to `index`, which a durable snapshot covers. Resolves once whole segments are removed. */
  compact(index: number): Promise<void>
  /**
   * Writes a snapshot atomically and durably without blocking the event loop, then deletes older ones. An
   * error from `chunks` is rethrown, and leaves the storage usable.
   */
  saveSnapshot(meta: SnapshotMeta, chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void>
  /**
   * Durably restarts the log after a stored snapshot from the leader, in order with appends. Later entries
   * are kept only if the log contains the snapshot's last entry (Raft paper, figure 13, step 6).
   */
  resetTo(meta: SnapshotMeta, hardState: HardState): Promise<void>
  /** Opens the newest snapshot, if there is one. Rejects with `corrupt`, naming the file and offset. */
  openSnapshot(): Promise<SnapshotReader | undefined>
  /** Receives a snapshot from a peer into a temporary file. */
  receiveSnapshot(meta: SnapshotMeta, transferId: number): SnapshotReceiver
  /**
   * Calls `handler` repeatedly while only this group keeps old segments of the shared log from being deleted.
   * A snapshot followed by `compact` frees them. Replaces any earlier handler.
   */
  onPinned(handler: () => void): void
  /** Waits for pending appends, then closes the storage. Idempotent. */
  close(): Promise<void>
}

export interface DiskStorageOptions extends Partial<WalOptions> {
  /**
   * The node that owns the folder. An empty folder is initialized with it, and another node's folder fails
   * with `conflict`. If omitted, an empty folder fails with `not-found`.
   */
  readonly identity?: StorageIdentity
  /** Bytes of data in one block of a snapshot file (default 128 KiB, at most 16 MiB). */
  readonly snapshotBlockBytes?: number
  /**
   * The extension of snapshot files. Use `.state` inside a project, since `jest -u` deletes `.snap` files.
   * Default: `.snap`.
   */
  readonly snapshotSuffix?: '.snap' | '.state'
  /** The disk counts as almost full below this many free bytes. Default: the size of four log segments. */
  readonly spaceLowBytes?: number
}

/** Storage settings for topic partitions. */
export interface PartitionOptions {
  /** The size of a segment file, in bytes. Space is freed one segment at a time. Default: 32 MiB. */
  readonly segmentBytes?: number
  /** How often retention and compaction run, in milliseconds. Default: 10,000. */
  readonly upkeepMs?: number
}
