// Decodes keys as Redis stores them. A key's "head" holds its revisions, version and lease. Each version of a key has
// a "record", which holds its value. See `scripts/prelude.ts`.
import { type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'

/** A key as a script returns it. The record is empty if the value was not requested. */
export type RawKeyValue = readonly [key: Buffer, head: Buffer, record: Buffer]

/** A record begins with its create revision, version and lease. */
const recordHeadBytes = 24

export function keyValueOf([key, head, record]: RawKeyValue): KeyValue {
  return headedOf(byteStringFromBytes(key), head, record)
}

export function headedOf(key: ByteString, head: Buffer, record: Buffer): KeyValue {
  return {
    key,
    value: valueOf(record),
    createRevision: head.readDoubleBE(0),
    modRevision: head.readDoubleBE(8),
    version: head.readDoubleBE(16),
    lease: head.readDoubleBE(24),
  }
}

/** Decodes a version from its record alone. */
export function versionOf(key: ByteString, modRevision: number, record: Buffer): KeyValue {
  return {
    key,
    value: valueOf(record),
    createRevision: record.readDoubleBE(0),
    modRevision,
    version: record.readDoubleBE(8),
    lease: record.readDoubleBE(16),
  }
}

/** The field under which the hash DATA stores a version's record. */
export function versionField(modRevision: number, key: ByteString): Buffer {
  const field = Buffer.allocUnsafe(8 + key.length)
  field.writeDoubleBE(modRevision, 0)
  field.write(key, 8, 'latin1')
  return field
}

/** Copies the value, so that it is not a view of the connection's buffer. */
function valueOf(record: Buffer): Uint8Array {
  return record.byteLength <= recordHeadBytes
    ? new Uint8Array(0)
    : Uint8Array.prototype.slice.call(record, recordHeadBytes)
}
