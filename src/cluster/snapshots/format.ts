import { crc32 } from 'node:zlib'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import {
  configurationProblem,
  decodeConfiguration,
  encodeConfiguration,
} from '../../protocols/raft/configuration.ts'
import type { Configuration, SnapshotMeta } from '../../protocols/raft/types.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

/**
 * The format of a snapshot file. It names no node, so the same bytes can be sent to a follower.
 *
 *     0   8 bytes  "ALTHSNAP"
 *     8   u32      format version, 1 or 2
 *     12  u32      bytes of data in a block
 *     16  u32      length of the meta
 *     20  u32      CRC-32 of bytes 0..19 and the meta
 *     24  ...      meta: JSON { index, term, configuration }
 *
 * and then the blocks, all full but the last:
 *
 *     u32 length of the data, bit 31 set in the last block    u32 CRC-32 of the data, seeded with header, number and length
 *     data
 *
 * Blocks are at known offsets, so any part can be read and verified on its own.
 *
 * Version 2 marks a configuration that is joint or has learners, so that a reader that knows only voters refuses it.
 * Such a reader ignores other fields, such as addresses, so all other files stay at version 1.
 */
const maxSnapshotFormatVersion = 2
export const snapshotPreludeBytes = 24
export const blockHeaderBytes = 8
export const blockBytesDefault = 128 * 1024
const maxBlockBytes = 16 * 1024 * 1024
const maxMetaBytes = 1024 * 1024
const lastFlag = 0x8000_0000

const magic = Buffer.from('ALTHSNAP', 'latin1')

export interface SnapshotLayout {
  readonly meta: SnapshotMeta
  readonly blockBytes: number
  /** The offset of the first block. */
  readonly blocksOffset: number
  readonly headerCrc: number
}

export function encodeSnapshotHeader(meta: SnapshotMeta, blockBytes: number): Buffer {
  const { index, term } = meta
  const configuration = JSON.parse(textFromBytes(encodeConfiguration(meta.configuration))) as Configuration
  const json = bytesFromText(JSON.stringify({ index, term, configuration }))
  const bytes = Buffer.alloc(snapshotPreludeBytes + json.byteLength)
  magic.copy(bytes)
  bytes.writeUInt32LE(versionFor(configuration), 8)
  bytes.writeUInt32LE(blockBytes, 12)
  bytes.writeUInt32LE(json.byteLength, 16)
  bytes.set(json, snapshotPreludeBytes)
  bytes.writeUInt32LE(headerCrc(bytes), 20)
  return bytes
}

/** Returns the size of the whole header from its first 24 bytes, or a string that describes the damage. */
export function snapshotHeaderBytes(prelude: Buffer): number | string {
  if (prelude.length < snapshotPreludeBytes) return 'the file is shorter than its header'
  if (prelude.compare(magic, 0, 8, 0, 8) !== 0) return 'the file does not start with "ALTHSNAP"'
  const metaBytes = prelude.readUInt32LE(16)
  return metaBytes > maxMetaBytes
    ? `the metadata has an invalid length of ${metaBytes} bytes`
    : snapshotPreludeBytes + metaBytes
}

/** Returns a string for damage. Throws `incompatible-peer` for a later format, which must keep the first 24 bytes. */
export function decodeSnapshotHeader(bytes: Buffer): SnapshotLayout | string {
  const length = snapshotHeaderBytes(bytes)
  if (typeof length === 'string') return length
  if (bytes.length < length) return 'the file is shorter than its header'
  const header = bytes.subarray(0, length)
  const crc = header.readUInt32LE(20)
  if (headerCrc(header) !== crc) return 'the header has a checksum mismatch'
  const version = header.readUInt32LE(8)
  refuseNewerFormat('the snapshot file', version, maxSnapshotFormatVersion)
  if (version < 1) return `format version ${version} is not one of 1 to ${maxSnapshotFormatVersion}`
  const blockBytes = header.readUInt32LE(12)
  if (blockBytes < 1 || blockBytes > maxBlockBytes) return `blocks of ${blockBytes} bytes are not allowed`
  const meta = decodeMeta(header.subarray(snapshotPreludeBytes))
  if (typeof meta === 'string') return meta
  return { meta, blockBytes, blocksOffset: length, headerCrc: crc }
}

/** Validates the metadata. The file may come from a peer, and a checksum only proves that it arrived as sent. */
function decodeMeta(bytes: Uint8Array): SnapshotMeta | string {
  try {
    const { index, term, configuration } = JSON.parse(textFromBytes(bytes)) as Record<string, unknown>
    if (!isWholeNumber(index) || !isWholeNumber(term)) return 'the metadata has no index or term'
    const problem = configurationProblem(configuration)
    if (problem !== undefined) return `the metadata has an invalid member configuration: ${problem}`
    const trimmed = decodeConfiguration(bytesFromText(JSON.stringify(configuration)))
    return { index, term, configuration: trimmed }
  } catch {
    return 'the metadata is not JSON'
  }
}

function versionFor({ outgoingVoters = [], learners = [] }: Configuration): number {
  return outgoingVoters.length > 0 || learners.length > 0 ? 2 : 1
}

export function encodeBlockHeader(
  layout: SnapshotLayout,
  blockNumber: number,
  data: Uint8Array,
  isLast: boolean,
): Buffer {
  const bytes = Buffer.allocUnsafe(blockHeaderBytes)
  const lengthAndFlag = (data.byteLength | (isLast ? lastFlag : 0)) >>> 0
  bytes.writeUInt32LE(lengthAndFlag, 0)
  bytes.writeUInt32LE(blockCrc(layout, blockNumber, lengthAndFlag, data), 4)
  return bytes
}

export interface Block {
  readonly data: Buffer
  readonly isLast: boolean
}

/** Decodes the block at the start of `bytes`, or returns a string that describes the damage. */
export function decodeBlock(layout: SnapshotLayout, blockNumber: number, bytes: Buffer): Block | string {
  if (bytes.length < blockHeaderBytes) return 'the file ends inside a block'
  const lengthAndFlag = bytes.readUInt32LE(0)
  const isLast = lengthAndFlag >= lastFlag
  const length = isLast ? lengthAndFlag - lastFlag : lengthAndFlag
  if (length > layout.blockBytes || (!isLast && length < layout.blockBytes)) {
    return 'a block has a length that is not allowed'
  }
  if (bytes.length < blockHeaderBytes + length) return 'the file ends inside a block'
  const data = bytes.subarray(blockHeaderBytes, blockHeaderBytes + length)
  if (blockCrc(layout, blockNumber, lengthAndFlag, data) !== bytes.readUInt32LE(4))
    return 'a block has a checksum mismatch'
  return { data, isLast }
}

export function blockOffset(layout: SnapshotLayout, blockNumber: number): number {
  return layout.blocksOffset + blockNumber * (blockHeaderBytes + layout.blockBytes)
}

export function sameMeta(a: SnapshotMeta, b: SnapshotMeta): boolean {
  return encodeSnapshotHeader(a, 1).equals(encodeSnapshotHeader(b, 1))
}

function headerCrc(bytes: Buffer): number {
  return crc32(bytes.subarray(snapshotPreludeBytes), crc32(bytes.subarray(0, 20)))
}

/** The seed binds a block to its file and position, so a block from anywhere else fails the check. */
function blockCrc(
  layout: SnapshotLayout,
  blockNumber: number,
  lengthAndFlag: number,
  data: Uint8Array,
): number {
  const position = Buffer.allocUnsafe(8)
  position.writeUInt32LE(blockNumber >>> 0, 0)
  position.writeUInt32LE(lengthAndFlag, 4)
  return crc32(data, crc32(position, layout.headerCrc))
}
