// How a large store's keys are laid out in its two storage engines. A version is a key with its current value.
//
//     head -> directory -> sections -> pages of keys
//                                   -> versions
//
//     index    "head"              format | flushes | parts of the directory | whether just converted | segments
//              "d" parity part     a part of the directory
//     values   "w" segment number  a section, a page, or a version with its key
//
// A record in `values` is written once, under a name that sorts after all earlier ones. So the engine has nothing to
// merge, a read touches one file, and damage cannot uncover an older value. `index` is read only at startup. Each
// record ends in a CRC-32 whose seed identifies the record.
import { crc32 } from 'node:zlib'
import type { ByteString } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter, type ValuesAre } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { readVersion, writeKeyValue } from '../../core/model/reply-codec.ts'

export const checksumBytes = 4
/** The CRC-32 of any bytes that end with their own CRC-32 is this constant, so one pass verifies a record. */
const residue = 0x2144df1c

/** Finishes a record, with room for the checksum that {@link seal} adds. */
export function recordOf(content: BinaryWriter): Buffer {
  content.beginFrame()
  return content.finish() as Buffer
}

/** Writes the checksum into the record's last four bytes. */
export function seal(record: Buffer, seed: number): Buffer {
  const end = record.length - checksumBytes
  record.writeUInt32LE(crc32(new Uint8Array(record.buffer, record.byteOffset, end), seed), end)
  return record
}

/** Verifies a record's checksum. Throws `corrupt`, also if the record is missing. */
export function checked(record: Uint8Array | undefined, seed: number): Uint8Array {
  if (record === undefined) throw damaged('a key-value record is missing from the key files')
  if (record.length <= checksumBytes || crc32(record, seed) !== residue)
    throw damaged('a key-value record in the key files has a checksum mismatch')
  return record
}

export function readerOf(record: Uint8Array, values: ValuesAre = 'views'): BinaryReader {
  const reader = new BinaryReader(record, 'a key-value record on disk', values)
  reader.narrow(0, record.length - checksumBytes)
  return reader
}

export function encodeVersion(kv: KeyValue): Buffer {
  const writer = new BinaryWriter(48 + kv.key.length + kv.value.length)
  writeKeyValue(writer, kv)
  return recordOf(writer)
}

/** A placeholder for a version that failed its checksum during the conversion from the first format. */
export function lostVersion(key: ByteString): KeyValue {
  return { key, value: new Uint8Array(0), createRevision: 0, modRevision: 0, version: 0, lease: 0 }
}

/** Decodes a key's version, or returns `undefined` if the record belongs to another key. Throws `corrupt`. */
export function decodeVersion(key: ByteString, record: Uint8Array, values?: ValuesAre): KeyValue | undefined {
  const reader = readerOf(record, values)
  if (reader.uint() !== key.length) return undefined
  for (let i = 0; i < key.length; i++) if (reader.byte() !== key.charCodeAt(i)) return undefined
  const kv = readVersion(reader, key)
  if (kv.version === 0)
    throw damaged(
      "a value is unreadable: it was already damaged when the store's key files were converted to the current format",
    )
  return kv
}

export function damaged(reason: string): AlthingError {
  return new AlthingError('corrupt', reason)
}
