// Scans the records of a write-ahead log segment, and tells a write torn by a crash from damage. See `record.ts`.
import { crc32 } from 'node:zlib'
import {
  alignUp,
  hasZeroSector,
  isZero,
  payloadOf,
  type RecordHeader,
  readRecordHeader,
  recordAlignment,
  recordHeaderBytes,
  sectorBytes,
} from './record.ts'

export interface ScannedRecord {
  readonly offset: number
  readonly payload: Buffer
}

/** How the records of a segment end. */
export type ScanEnd =
  /** The segment holds only zeros from `offset` on. */
  | { readonly kind: 'end'; readonly offset: number; readonly crc: number }
  /** A crash interrupted the write at `offset`, so it was never acknowledged. Only the last segment may end so. */
  | { readonly kind: 'torn'; readonly offset: number; readonly crc: number }
  /** The record at `offset` was once whole, and has been damaged. */
  | { readonly kind: 'corrupt'; readonly offset: number; readonly reason: string }

type Verdict =
  | { readonly kind: 'record'; readonly header: RecordHeader; readonly next: number }
  | { readonly kind: 'end' | 'torn' }
  | { readonly kind: 'corrupt'; readonly reason: string }

/** Calls `visit` with each whole record from offset `from` on. `bytes` starts at the beginning of the file. */
export function scanRecords(
  bytes: Buffer,
  from: number,
  previousCrc: number,
  visit: (record: ScannedRecord) => void,
): ScanEnd {
  let offset = from
  let crc = previousCrc
  for (;;) {
    const verdict = classify(bytes, offset, crc)
    switch (verdict.kind) {
      case 'corrupt':
        return { kind: 'corrupt', offset, reason: verdict.reason }
      case 'end':
      case 'torn':
        return { kind: verdict.kind, offset, crc }
      case 'record': {
        const start = offset + recordHeaderBytes
        const { length, mask } = verdict.header
        visit({ offset, payload: payloadOf(bytes.subarray(start, start + length), mask) })
        crc = verdict.header.crc
        offset = verdict.next
      }
    }
  }
}

/** Decides what is at `offset`: a whole record, the end of the log, a torn write, or damage. */
function classify(bytes: Buffer, offset: number, previousCrc: number): Verdict {
  const headerEnd = Math.min(offset + recordHeaderBytes, bytes.length)
  if (isZero(bytes, offset, headerEnd)) return classifyZeroHeader(bytes, offset)
  const header = readRecordHeader(bytes, offset)
  if (header === undefined) {
    // A write that was torn within its header has left nothing after it.
    if (isZero(bytes, headerEnd, bytes.length)) return { kind: 'torn' }
    return corrupt('the header of the record has a checksum mismatch')
  }
  const end = headerEnd + header.length
  if (end > bytes.length) return corrupt('the record goes over the end of its segment')
  const next = Math.min(alignUp(end, recordAlignment), bytes.length)
  if (crc32(bytes.subarray(headerEnd, end), previousCrc) === header.crc) {
    if (!isZero(bytes, end, next)) return corrupt('the padding after the record is not zero')
    return { kind: 'record', header, next }
  }
  return classifyBadPayload(bytes, offset, end, header)
}

/** Sectors may reach the disk in any order, so a torn write can lack its first one. No record can follow it. */
function classifyZeroHeader(bytes: Buffer, offset: number): Verdict {
  if (isZero(bytes, offset, bytes.length)) return { kind: 'end' }
  const sectorEnd = Math.min(alignUp(offset + 1, sectorBytes), bytes.length)
  if (!isZero(bytes, offset, sectorEnd)) {
    return corrupt('a record has an empty header, but data follows it in the same sector')
  }
  for (let at = sectorEnd; at < bytes.length; at += recordAlignment) {
    if (readRecordHeader(bytes, at) !== undefined) {
      return corrupt(`a record is blank, but another follows at offset ${at}`)
    }
  }
  return { kind: 'torn' }
}

/** A payload with a wrong checksum is torn only if nothing follows it, and part of it was never written. */
function classifyBadPayload(bytes: Buffer, offset: number, end: number, header: RecordHeader): Verdict {
  if (!isZero(bytes, end, bytes.length))
    return corrupt('the record has a checksum mismatch, and is not the last')
  const isTorn = bytes[end - 1] === 0 || (!header.unmaskable && hasZeroSector(bytes, offset, end))
  return isTorn ? { kind: 'torn' } : corrupt('the record has a checksum mismatch')
}

function corrupt(reason: string): Verdict {
  return { kind: 'corrupt', reason }
}
