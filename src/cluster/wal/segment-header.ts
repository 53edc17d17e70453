import { crc32 } from 'node:zlib'
import type { NodeId } from '../../protocols/raft/types.ts'
import { readUint53, writeUint53 } from '../replication/entry-codec.ts'
import { isZero, recordTerminator, sectorBytes } from './record.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

/**
 * The first three sectors of a write-ahead log segment. Sector 0, the header, is written before the file is named:
 *
 *     0   8 bytes  "ALTHWAL" and a zero       40  20 bytes 0
 *     8   u32      format version, 2          60  u53  node id
 *     12  u53      size of the file           68  u8   length of the cluster id
 *     20  u53      sequence of the segment    69  ...  cluster id, UTF-8
 *     28  u53      0
 *     36  u32      CRC of the last record     508 u32  CRC-32 of bytes 0..507
 *                  before it
 *
 * Sector 1, the seal, is zero until the next segment exists. It lets recovery detect the loss of the newest file:
 *
 *     0 "SEAL"    4 u32 CRC of the last record    8 u53 end of the records    16 u32 CRC-32 of bytes 0..15    20 u8 0xff
 *
 * Sector 2, the mark, holds an offset from which the file is all zeros, so that recovery need not read further:
 *
 *     0 "MARK"    4 u53 offset    12 u32 CRC-32 of bytes 0..11
 */
export interface SegmentHeader {
  readonly sizeBytes: number
  readonly sequence: number
  readonly previousCrc: number
  readonly nodeId: NodeId
  readonly clusterId: string
}

export interface SegmentSeal {
  readonly endOffset: number
  readonly crc: number
}

const walFormatVersion = 2
/** The offset of the first record. */
export const recordsOffset = 3 * sectorBytes
export const previousCrcOffset = 36
export const sealOffset = sectorBytes
export const markOffset = 2 * sectorBytes
export const maxClusterIdBytes = 255

const magic = Buffer.from('ALTHWAL\0', 'latin1')
const sealMagic = Buffer.from('SEAL', 'latin1')
const sealBytes = 21
const markMagic = Buffer.from('MARK', 'latin1')
const markBytes = 16

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const bytes = Buffer.alloc(sectorBytes)
  magic.copy(bytes)
  bytes.writeUInt32LE(walFormatVersion, 8)
  writeUint53(bytes, 12, header.sizeBytes)
  writeUint53(bytes, 20, header.sequence)
  bytes.writeUInt32LE(header.previousCrc, previousCrcOffset)
  writeUint53(bytes, 60, header.nodeId)
  bytes[68] = bytes.write(header.clusterId, 69, 'utf8')
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 508)), 508)
  return bytes
}

/** Returns the header, or a description of what is wrong. Throws `incompatible-peer` for a newer format. */
export function decodeSegmentHeader(bytes: Buffer): SegmentHeader | string {
  if (bytes.length < recordsOffset) return 'the file is shorter than its header'
  if (bytes.compare(magic, 0, 8, 0, 8) !== 0) return 'the file does not start with "ALTHWAL"'
  if (crc32(bytes.subarray(0, 508)) !== bytes.readUInt32LE(508)) return 'the header has a checksum mismatch'
  const version = bytes.readUInt32LE(8)
  refuseNewerFormat('the write-ahead log', version, walFormatVersion)
  if (version !== walFormatVersion)
    return `it is of format version ${version}, but this release reads version ${walFormatVersion}`
  return {
    sizeBytes: readUint53(bytes, 12),
    sequence: readUint53(bytes, 20),
    previousCrc: bytes.readUInt32LE(previousCrcOffset),
    nodeId: readUint53(bytes, 60),
    clusterId: bytes.toString('utf8', 69, 69 + (bytes[68] as number)),
  }
}

export function encodeSeal(seal: SegmentSeal): Buffer {
  const bytes = Buffer.alloc(sealBytes)
  sealMagic.copy(bytes)
  bytes.writeUInt32LE(seal.crc, 4)
  writeUint53(bytes, 8, seal.endOffset)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 16)), 16)
  bytes[20] = recordTerminator
  return bytes
}

/** Decodes the seal. `'torn'` means that a crash interrupted its write, so the next segment exists. */
export function decodeSeal(segment: Buffer): SegmentSeal | 'none' | 'torn' | 'damaged' {
  const bytes = segment.subarray(sealOffset, sealOffset + sectorBytes)
  if (isZero(bytes, 0, bytes.length)) return 'none'
  if (bytes[20] === 0) return 'torn'
  const isWhole =
    bytes.compare(sealMagic, 0, 4, 0, 4) === 0 &&
    crc32(bytes.subarray(0, 16)) === bytes.readUInt32LE(16) &&
    bytes[20] === recordTerminator &&
    isZero(bytes, sealBytes, bytes.length)
  return isWhole ? { crc: bytes.readUInt32LE(4), endOffset: readUint53(bytes, 8) } : 'damaged'
}

export function encodeMark(offset: number): Buffer {
  const bytes = Buffer.alloc(markBytes)
  markMagic.copy(bytes)
  writeUint53(bytes, 4, offset)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 12)), 12)
  return bytes
}

/** Returns `undefined` if the mark is torn or damaged. Recovery then reads the whole file, so nothing is lost. */
export function decodeMark(segment: Buffer): number | undefined {
  const bytes = segment.subarray(markOffset, markOffset + markBytes)
  if (bytes.length < markBytes || bytes.compare(markMagic, 0, 4, 0, 4) !== 0) return undefined
  if (crc32(bytes.subarray(0, 12)) !== bytes.readUInt32LE(12)) return undefined
  return readUint53(bytes, 4)
}
