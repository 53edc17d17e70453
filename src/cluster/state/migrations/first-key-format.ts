// Reads the first format of keys on disk, to convert it.
//
//     values   "v" key    create revision | mod revision | version | lease | value
//     index    "c" key    CRC-32 of the key and its record in `values`
//              "p" id     a page of keys, or a part of the directory of pages
//              "head"     format | flushes | next id | last key | ids of the directory | ids to delete
import { crc32 } from 'node:zlib'
import { asBuffer, type ByteString } from '../../../core/base/bytes.ts'
import { BinaryReader, readList, readNumbers } from '../../../core/contracts/binary.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { EngineView, StorageEngine } from '../../../core/contracts/world.ts'
import { readHead } from '../key-directory.ts'
import { checked, checksumBytes, lostVersion, readerOf } from '../key-records.ts'

export interface FirstFormat {
  readonly flushes: number
  /** All versions, in key order. */
  readonly pages: Iterable<readonly KeyValue[]>
}

/** Returns `undefined` if the files have another format. Throws `corrupt`. */
export function readFirstFormat(values: EngineView, index: EngineView): FirstFormat | undefined {
  const head = readHead(index)
  if (head.uint() !== 1) return undefined
  const flushes = head.uint()
  // Skip the next id and the last key.
  head.uint()
  head.byteString()
  return { flushes, pages: pagesOf(values, index, readNumbers(head)) }
}

export async function dropFirstFormat(values: StorageEngine, index: StorageEngine): Promise<void> {
  await values.drop?.('v', 0, 0)
  for (const prefix of ['c', 'p']) await index.drop?.(prefix, 0, 0)
}

function* pagesOf(values: EngineView, index: EngineView, partIds: readonly number[]): Generator<KeyValue[]> {
  const read = (id: number): BinaryReader => {
    const name = `p${id.toString(16).padStart(12, '0')}`
    return readerOf(checked(index.get(name), crc32(name)))
  }
  for (const partId of partIds) {
    for (const part = read(partId); !part.isAtEnd;) {
      // A page's entry has three fields, of which only the id is needed.
      part.byteString()
      const id = part.uint()
      part.uint()
      yield readList(read(id), (page) => versionOf(values, index, page.byteString()))
    }
  }
}

/** An interrupted flush also leaves values that fail their checksum. Its repetition replaces them before any read. */
function versionOf(values: EngineView, index: EngineView, key: ByteString): KeyValue {
  const record = values.get(`v${key}`)
  const checksum = index.get(`c${key}`)
  if (record === undefined || checksum?.length !== checksumBytes) return lostVersion(key)
  if (asBuffer(checksum).readUInt32LE() !== crc32(record, crc32(key))) return lostVersion(key)
  const reader = new BinaryReader(record, 'a value on disk')
  const createRevision = reader.uint()
  const modRevision = reader.uint()
  const version = reader.uint()
  const lease = reader.uint()
  return { key, value: reader.rest(), createRevision, modRevision, version, lease }
}
