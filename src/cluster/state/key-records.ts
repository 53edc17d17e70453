// The records of a store in its two engines.
//
//     values   "v" key    create revision | mod revision | version | lease | value
//     index    "c" key    CRC-32 of the key and its record in `values`
//              "p" id     a page of keys, or a part of the directory of pages
//              "head"     format | flushes | next id | last key | ids of the directory | ids to delete
//
// The checksum of a value lies in the other engine. So damage that hides a record, and uncovers an older one, shows like any other.
// Pages are written once, and carry a checksum of their own, as the head does.
import { crc32 } from 'node:zlib'
import { asBuffer, type ByteString } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter, readNumbers, writeNumbers } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { EngineRecord, EngineView } from '../../core/contracts/world.ts'

const format = 1
const headKey = 'head'
const checksumBytes = 4

export interface Head {
  /** How many layers have been flushed. */
  readonly flushes: number
  readonly nextId: number
  /** No key is greater. */
  readonly lastKey: ByteString
  readonly directoryIds: readonly number[]
  /** Replaced by the last flush. The next one deletes them. */
  readonly garbageIds: readonly number[]
}

export const firstHead: Head = { flushes: 0, nextId: 1, lastKey: '', directoryIds: [], garbageIds: [] }

export function valueKey(key: ByteString): string {
  return `v${key}`
}

export function checksumKey(key: ByteString): string {
  return `c${key}`
}

/** Sorted by id, so that the engine appends. */
export function pageKey(id: number): string {
  return `p${id.toString(16).padStart(12, '0')}`
}

export function encodeVersion(kv: KeyValue): { value: Uint8Array; checksum: Uint8Array } {
  const writer = new BinaryWriter(32 + kv.value.byteLength)
  writer.uint(kv.createRevision)
  writer.uint(kv.modRevision)
  writer.uint(kv.version)
  writer.uint(kv.lease)
  writer.raw(kv.value)
  const value = writer.finish()
  return { value, checksum: checksumOf(kv.key, value) }
}

/** Throws `corrupt`. */
export function decodeVersion(
  key: ByteString,
  value: Uint8Array | undefined,
  checksum: Uint8Array | undefined,
): KeyValue | undefined {
  if (value === undefined && checksum === undefined) return undefined
  if (value === undefined || !isChecksumOf(key, value, checksum)) throw damaged('a value fails its checksum')
  const reader = new BinaryReader(value, 'a value on disk')
  const createRevision = reader.uint()
  const modRevision = reader.uint()
  const version = reader.uint()
  const lease = reader.uint()
  return { key, value: reader.rest(), createRevision, modRevision, version, lease }
}

export function checkedRecord(key: string, content: BinaryWriter): EngineRecord {
  content.raw(checksumOf(key, content.finish()))
  return [key, content.finish()]
}

/** Throws `corrupt`, also when the record is missing. */
export function readChecked(index: EngineView, key: string): BinaryReader {
  const record = index.get(key)
  if (record === undefined) throw damaged(`the record ${key} is missing`)
  const content = record.subarray(0, -checksumBytes)
  if (!isChecksumOf(key, content, record.subarray(-checksumBytes)))
    throw damaged(`the record ${key} fails its checksum`)
  return new BinaryReader(content, `the record ${key}`)
}

export function headRecord(head: Head): EngineRecord {
  const writer = new BinaryWriter()
  writer.uint(format)
  writer.uint(head.flushes)
  writer.uint(head.nextId)
  writer.byteString(head.lastKey)
  writeNumbers(writer, head.directoryIds)
  writeNumbers(writer, head.garbageIds)
  return checkedRecord(headKey, writer)
}

export function readHead(index: EngineView): Head {
  const reader = readChecked(index, headKey)
  const found = reader.uint()
  if (found !== format) throw damaged(`the keys have format ${found}, but this program reads ${format}`)
  return {
    flushes: reader.uint(),
    nextId: reader.uint(),
    lastKey: reader.byteString(),
    directoryIds: readNumbers(reader),
    garbageIds: readNumbers(reader),
  }
}

function checksumOf(key: string, content: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(checksumBytes)
  bytes.writeUInt32LE(crc32(content, crc32(key)))
  return bytes
}

function isChecksumOf(key: string, content: Uint8Array, checksum: Uint8Array | undefined): boolean {
  return (
    checksum?.byteLength === checksumBytes && asBuffer(checksum).readUInt32LE() === crc32(content, crc32(key))
  )
}

function damaged(reason: string): AlthingError {
  return new AlthingError('corrupt', reason)
}
