import type { Partition } from '../../core/contracts/log.ts'
import { crc32 } from 'node:zlib'

/**
 * A backup: a stream of bytes, in a file or not, that states what it holds and can be checked by itself.
 *
 *     0   8 bytes  "ALTHBKUP"
 *     8   u32      format version: 3 if it has sharded stores or blobs, 2 if topics, else 1, which earlier releases read too
 *     12  blocks
 *
 *     block   u32 length of the data | u8 kind | u32 CRC-32 of number, length, kind and data, seeded with that of the block before | data
 *     blocks  manifest | (group | data ... | groupEnd) ... | (partition | data ... | frames ... | groupEnd) ...
 *             | (shards | data ... | groupEnd) ... | blocks | data ... | groupEnd | end
 *
 * Numbers are little endian. The data of `manifest`, `group`, `partition`, `shards`, `blocks`, `groupEnd` and `end` is JSON; `data` blocks are the group's snapshot, cut anywhere;
 * `frames` blocks are whole frames of a partition's segments. After `shards`, each `data` block is a list of keys (`backup-shards.ts`); after `blocks`,
 * a part of a blob's block (`backup-blocks.ts`). All but `manifest` and `end` may be absent. As each
 * checksum begins with the one before, a block that is missing, doubled or of another backup fails. `groupEnd` and `end` carry SHA-256 digests besides: of the
 * group's data, and of every byte of the backup before the `end` block.
 */
export const backupFormatVersions = { stores: 1, topics: 2, shards: 3 } as const
export const backupHeadBytes = 12
export const blockHeadBytes = 9
/** Past it a block is damaged for certain. Data blocks have 256 KiB, or 1 MiB of a blob. */
export const blockBytesMax = 4 * 1024 * 1024

export const blockKinds = {
  manifest: 1,
  group: 2,
  data: 3,
  groupEnd: 4,
  end: 5,
  partition: 6,
  frames: 7,
  shards: 8,
  blocks: 9,
} as const
export type BlockKind = (typeof blockKinds)[keyof typeof blockKinds]

export const backupMagic = 'ALTHBKUP'

/** Where a backup comes from. */
export interface BackupManifest {
  readonly clusterId: string
  /** The member whose copy was read. */
  readonly node: number
  /** Of the program that wrote it. */
  readonly version: string
  /** Milliseconds since 1970, by the clock of whoever asked for it. */
  readonly takenAtMs: number
  /** Users, roles and tokens were left out. */
  readonly withoutAccess: boolean
  /** Read without asking the leader: it may lack the last acknowledged writes. */
  readonly serializable: boolean
  /** Topics have their settings and offsets, but no messages. */
  readonly withoutMessages?: boolean
  /** The cluster had blobs, and they were left out. */
  readonly withoutBlobs?: boolean
  /** Absent: nothing. It is known only at the end, so the file has it in its last block. */
  readonly lacks?: readonly BackupGap[]
}

/** A part of the cluster's data that a backup lacks. */
export interface BackupGap {
  /** Such as `group orders`. */
  readonly part: string
  /** `asked`: the caller left it out. `unreadable`: no replica answered. `elsewhere`: another server has it, such as Kafka or S3. */
  readonly reason: 'asked' | 'unreadable' | 'elsewhere'
}

/** One group's part: its store at one moment. */
export interface BackupGroup {
  readonly group: number
  /** `default` for the cluster's own. */
  readonly name: string
  readonly revision: number
  readonly compactRevision: number
  /** The last entry of the group's log that the state contains. */
  readonly index: number
  readonly keys: number
  readonly leases: number
}

/** One partition of a topic, at a moment after those of all stores. */
export interface BackupPartition {
  readonly group: number
  readonly topic: string
  readonly partition: number
  readonly start: number
  readonly end: number
}

/** One sharded store. Its settings and boundaries are in the cluster's own group. */
export interface BackupShards {
  readonly store: string
  /** Shards of which no copy was left. Only a `serializable` backup goes on without them. */
  readonly lacking: readonly number[]
}

/** The blocks of all blobs, as the cluster's own group lists them. */
export interface BackupBlocks {
  readonly blocks: number
}

export type BackupSection = BackupGroup | BackupPartition | BackupShards | BackupBlocks

export interface BackupGroupEnd {
  /** Of the group's data. */
  readonly bytes: number
  readonly sha256: string
}

export interface BackupEnd {
  /** Absent in backups of earlier releases. */
  readonly lacks?: readonly BackupGap[] | undefined
  readonly groups: number
  readonly bytes: number
  /** Of everything before the block that holds this. */
  readonly sha256: string
}

export function backupHead(format: keyof typeof backupFormatVersions = 'stores'): Uint8Array {
  const head = Buffer.alloc(backupHeadBytes)
  head.write(backupMagic, 'latin1')
  head.writeUInt32LE(backupFormatVersions[format], 8)
  return head
}

export function blockChecksum(number: number, kind: number, data: Uint8Array, before: number): number {
  const place = Buffer.allocUnsafe(9)
  place.writeUInt32LE(number >>> 0, 0)
  place.writeUInt32LE(data.byteLength, 4)
  place.writeUInt8(kind, 8)
  return crc32(data, crc32(place, before))
}

export function blockHead(kind: BlockKind, data: Uint8Array, checksum: number): Uint8Array {
  const head = Buffer.allocUnsafe(blockHeadBytes)
  head.writeUInt32LE(data.byteLength, 0)
  head.writeUInt8(kind, 4)
  head.writeUInt32LE(checksum, 5)
  return head
}

export interface ListedPartition extends Partition {
  readonly group: number
}

export interface SavedShards extends BackupShards {
  /** The greatest at which keys were read. */
  readonly revision: number
  /** Siblings count one each. */
  readonly keys: number
}

export interface SavedBlocks extends BackupBlocks {
  /** Of the whole ones. */
  readonly bytes: number
  /** Blocks that could not be read whole. Only a `serializable` backup goes on without them. */
  readonly lacking: number
}
