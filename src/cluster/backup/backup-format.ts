import { crc32 } from 'node:zlib'

/**
 * A backup: a stream of bytes, in a file or not, that states what it holds and can be checked by itself.
 *
 *     0   8 bytes  "ALTHBKUP"
 *     8   u32      format version: the oldest that has all its kinds of sections
 *     12  blocks
 *
 *     block   u32 length of the data | u8 kind | u32 CRC-32 of number, length, kind and data, seeded with that of the block before | data
 *     blocks  manifest | (group | data ... | groupEnd) ... | (section | data ... | frames ... | groupEnd) ... | end
 *
 * Numbers are little endian. Only `data` and `frames` blocks are not JSON. The `data` blocks of a group are its snapshot, cut anywhere. Other sections are
 * declared as a {@link SectionKind}. All but `manifest` and `end` may be absent. As each
 * checksum begins with the one before, a block that is missing, doubled or of another backup fails. `groupEnd` and `end` carry SHA-256 digests besides: of the
 * group's data, and of every byte of the backup before the `end` block.
 */
export const oldestFormat = 1
export const backupHeadBytes = 12
export const blockHeadBytes = 9
/** Past it a block is damaged for certain. Data blocks have 256 KiB, or 1 MiB of a blob. */
export const maxBlockBytes = 4 * 1024 * 1024

export const blockKinds = { manifest: 1, data: 3, groupEnd: 4, end: 5, frames: 7 } as const

/** The JSON at the start of each type of section. Blocks add theirs. */
export interface SectionHeads {
  readonly group: BackupGroup
}

export interface SectionKind<Type extends keyof SectionHeads = keyof SectionHeads> {
  readonly type: Type
  /** The kind of its first block. It is stored, so it never changes. */
  readonly code: number
  /** The format version that introduced it. */
  readonly format: number
  readonly hasFrames?: boolean
}

export const groupSection: SectionKind<'group'> = { type: 'group', code: 2, format: oldestFormat }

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

export interface BackupGroupEnd {
  /** Of the group's data. */
  readonly bytes: number
  readonly sha256: string
}

export interface BackupEnd {
  /** A stored backup may lack it. */
  readonly lacks?: readonly BackupGap[] | undefined
  readonly groups: number
  readonly bytes: number
  /** Of everything before the block that holds this. */
  readonly sha256: string
}

export function backupHead(format = oldestFormat): Uint8Array {
  const head = Buffer.alloc(backupHeadBytes)
  head.write(backupMagic, 'latin1')
  head.writeUInt32LE(format, 8)
  return head
}

export function blockChecksum(number: number, kind: number, data: Uint8Array, before: number): number {
  const place = Buffer.allocUnsafe(9)
  place.writeUInt32LE(number >>> 0, 0)
  place.writeUInt32LE(data.byteLength, 4)
  place.writeUInt8(kind, 8)
  return crc32(data, crc32(place, before))
}

export function blockHead(kind: number, data: Uint8Array, checksum: number): Uint8Array {
  const head = Buffer.allocUnsafe(blockHeadBytes)
  head.writeUInt32LE(data.byteLength, 0)
  head.writeUInt8(kind, 4)
  head.writeUInt32LE(checksum, 5)
  return head
}
