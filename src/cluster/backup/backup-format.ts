import { crc32 } from 'node:zlib'

/**
 * The format of a backup: a self-describing, self-checking stream of bytes.
 *
 *     0   8 bytes  "ALTHBKUP"
 *     8   u32      format version: the oldest that has all its kinds of sections
 *     12  blocks
 *
 *     block   u32 length of the data | u8 kind | u32 CRC-32 of number, length, kind and data, seeded with that of the block before | data
 *     blocks  manifest | (group | data ... | groupEnd) ... | (section | data ... | frames ... | groupEnd) ... | end
 *
 * Numbers are little-endian. All blocks but `data` and `frames` are JSON. A group's `data` blocks are its snapshot,
 * split anywhere. Other sections are declared as a {@link SectionKind}. Only `manifest` and `end` are required.
 * Checksums are chained, so a missing, repeated or foreign block fails. `groupEnd` also has the SHA-256 of the
 * group's data, and `end` that of all earlier bytes.
 */
export const oldestFormat = 1
export const backupHeadBytes = 12
export const blockHeadBytes = 9
/** A larger block must be damaged. Data blocks have 256 KiB, or 1 MiB of a blob. */
export const maxBlockBytes = 4 * 1024 * 1024

export const blockKinds = { manifest: 1, data: 3, groupEnd: 4, end: 5, frames: 7 } as const

/** The JSON at the start of each type of section. Building blocks, such as topics, add their own types. */
export interface SectionHeads {
  readonly group: BackupGroup
}

export interface SectionKind<Type extends keyof SectionHeads = keyof SectionHeads> {
  readonly type: Type
  /** The kind of the section's first block. It is stored, so it must never change. */
  readonly code: number
  /** The format version that introduced it. */
  readonly format: number
  readonly hasFrames?: boolean
}

export const groupSection: SectionKind<'group'> = { type: 'group', code: 2, format: oldestFormat }

export const backupMagic = 'ALTHBKUP'

/** Describes where and how a backup was taken. */
export interface BackupManifest {
  readonly clusterId: string
  /** The member whose replica was read. */
  readonly node: number
  /** The Althing version that wrote the backup. */
  readonly version: string
  /** In Unix milliseconds, by the clock of the client that took the backup. */
  readonly takenAtMs: number
  /** Whether users, roles and tokens were left out. */
  readonly withoutAccess: boolean
  /** Whether it was read without asking the leader, and so may lack the last acknowledged writes. */
  readonly serializable: boolean
  /** Whether topics have only their settings and offsets, but no messages. */
  readonly withoutMessages?: boolean
  /** Whether the cluster had blobs that were left out. */
  readonly withoutBlobs?: boolean
  /** The missing parts, if any. They are known only at the end, so the file stores them in its last block. */
  readonly lacks?: readonly BackupGap[]
}

/** A part of the cluster's data that a backup lacks. */
export interface BackupGap {
  /** Such as `group orders`. */
  readonly part: string
  /** `asked`: the caller excluded it. `unreadable`: no replica answered. `elsewhere`: it is on Kafka, S3 or such. */
  readonly reason: 'asked' | 'unreadable' | 'elsewhere'
}

/** Describes one group's section: its store at one moment. */
export interface BackupGroup {
  readonly group: number
  /** The default store is named `default`. */
  readonly name: string
  readonly revision: number
  readonly compactRevision: number
  /** The last entry of the group's log that the state contains. */
  readonly index: number
  readonly keys: number
  readonly leases: number
}

export interface BackupGroupEnd {
  /** The size of the group's data. */
  readonly bytes: number
  readonly sha256: string
}

export interface BackupEnd {
  /** The missing parts. Older backups do not have this field. */
  readonly lacks?: readonly BackupGap[] | undefined
  readonly groups: number
  readonly bytes: number
  /** The hash of everything before the `end` block. */
  readonly sha256: string
}

export function backupHead(format = oldestFormat): Uint8Array {
  const head = Buffer.alloc(backupHeadBytes)
  head.write(backupMagic, 'latin1')
  head.writeUInt32LE(format, 8)
  return head
}

export function blockChecksum(number: number, kind: number, data: Uint8Array, before: number): number {
  const header = Buffer.allocUnsafe(9)
  header.writeUInt32LE(number >>> 0, 0)
  header.writeUInt32LE(data.byteLength, 4)
  header.writeUInt8(kind, 8)
  return crc32(data, crc32(header, before))
}

export function blockHead(kind: number, data: Uint8Array, checksum: number): Uint8Array {
  const head = Buffer.allocUnsafe(blockHeadBytes)
  head.writeUInt32LE(data.byteLength, 0)
  head.writeUInt8(kind, 4)
  head.writeUInt32LE(checksum, 5)
  return head
}
