import { crc32 } from 'node:zlib'

/**
 * The record format of the write-ahead log. A record is one durable write. The next write starts only after this one
 * is durable, so a record torn by a crash is the last in the log, and any record with a successor was once whole.
 *
 *     0   u32  length of the payload, > 0
 *     4   u32  CRC-32 of the stored payload, continued from the record before (over segments too)
 *     8   u8   mask: every stored byte of the payload but the last is XORed with it
 *     9   u8   1: no mask was found (see below); 0 otherwise
 *     10  u16  0
 *     12  u32  CRC-32 of bytes 0..11
 *     16  ...  payload, its last byte 0xff
 *     ...      zeros to the next multiple of 16
 *
 * Three properties distinguish a torn record from a damaged one. The header is within one sector, so a crash leaves
 * it whole or zero. The mask ensures that no sector inside a whole record is zero, or one bit away from zero. The
 * same holds for the last byte.
 */
export const recordHeaderBytes = 16
export const recordAlignment = 16
export const sectorBytes = 512
/** The last byte of every payload. */
export const recordTerminator = 0xff

export interface RecordHeader {
  readonly length: number
  readonly crc: number
  readonly mask: number
  /** Whether every mask would make some sector nearly zero, so that a zero sector does not prove a torn write. */
  readonly unmaskable: boolean
}

/** Returns the size of a record with this payload, including its header and padding. */
export function recordBytes(payloadLength: number): number {
  return alignUp(recordHeaderBytes + payloadLength, recordAlignment)
}

/**
 * Completes a record in place, and returns its checksum, which the next record's checksum continues. `record` must
 * hold the terminated payload from byte 16 on. `fileOffset` is where it will be written.
 */
export function sealRecord(
  record: Buffer,
  payloadLength: number,
  fileOffset: number,
  previousCrc: number,
): number {
  const end = recordHeaderBytes + payloadLength
  record.fill(0, end)
  const mask = chooseMask(record, end, fileOffset)
  if (mask > 0) applyMask(record.subarray(recordHeaderBytes, end), mask)
  const crc = crc32(record.subarray(recordHeaderBytes, end), previousCrc)
  record.writeUInt32LE(payloadLength, 0)
  record.writeUInt32LE(crc, 4)
  record[8] = Math.max(mask, 0)
  record[9] = mask < 0 ? 1 : 0
  record.writeUInt16LE(0, 10)
  record.writeUInt32LE(crc32(record.subarray(0, 12)), 12)
  return crc
}

/** Returns `undefined` if the 16 bytes at `offset` are not a valid header. */
export function readRecordHeader(bytes: Buffer, offset: number): RecordHeader | undefined {
  if (offset + recordHeaderBytes > bytes.length) return undefined
  const length = bytes.readUInt32LE(offset)
  if (length === 0) return undefined
  if (crc32(bytes.subarray(offset, offset + 12)) !== bytes.readUInt32LE(offset + 12)) return undefined
  return {
    length,
    crc: bytes.readUInt32LE(offset + 4),
    mask: bytes[offset + 8] as number,
    unmaskable: bytes[offset + 9] === 1,
  }
}

/** Returns an unmasked copy of the payload, without its terminator. */
export function payloadOf(stored: Buffer, mask: number): Buffer {
  const payload = Buffer.from(stored)
  if (mask > 0) applyMask(payload, mask)
  return payload.subarray(0, payload.length - 1)
}

export function alignUp(value: number, alignment: number): number {
  return Math.ceil(value / alignment) * alignment
}

const zeros = Buffer.alloc(64 * 1024)

export function isZero(bytes: Buffer, from: number, to: number): boolean {
  for (let at = from; at < to; at += zeros.length) {
    const length = Math.min(zeros.length, to - at)
    if (bytes.compare(zeros, 0, length, at, at + length) !== 0) return false
  }
  return true
}

/** Whether a sector that lies wholly inside the record `from..to` is zero. `bytes` starts at offset 0 of the file. */
export function hasZeroSector(bytes: Buffer, from: number, to: number): boolean {
  for (let at = alignUp(from, sectorBytes); at + sectorBytes <= to; at += sectorBytes) {
    if (isZero(bytes, at, at + sectorBytes)) return true
  }
  return false
}

/** Returns the smallest mask that leaves no inner sector nearly zero, or -1 if there is none. */
function chooseMask(record: Buffer, end: number, fileOffset: number): number {
  // A mask that equals a sector's uniform value would turn that sector into zeros.
  let uniformValues: Set<number> | undefined
  const first = alignUp(fileOffset + 1, sectorBytes) - fileOffset
  for (let at = first; at + sectorBytes <= end; at += sectorBytes) {
    const value = nearUniformValue(record, at)
    if (value >= 0) uniformValues = (uniformValues ?? new Set()).add(value)
  }
  if (uniformValues === undefined) return 0
  for (let mask = 0; mask < 256; mask++) if (!uniformValues.has(mask)) return mask
  return -1
}

/** Returns the byte value that fills the sector, apart from at most one bit, or -1 if there is none. */
function nearUniformValue(record: Buffer, at: number): number {
  const first = record[at] as number
  // At most one byte may differ, so two of the first three bytes hold the value.
  const value = first === record[at + 1] ? first : (record[at + 2] as number)
  let differingBits = 0
  for (let i = at; i < at + sectorBytes; i++) {
    const difference = (record[i] as number) ^ value
    if (difference === 0) continue
    const isSingleBit = (difference & (difference - 1)) === 0
    if (!isSingleBit || ++differingBits > 1) return -1
  }
  return value
}

function applyMask(payload: Buffer, mask: number): void {
  for (let i = 0; i < payload.length - 1; i++) payload[i] = (payload[i] as number) ^ mask
}
