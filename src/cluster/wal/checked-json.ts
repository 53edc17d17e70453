// Encodes a data folder's small JSON files. In every release, they have a `format` and end with a checksum.
import { crc32 } from 'node:zlib'
import { bytesFromText } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

export function encodeCheckedJson(format: number, fields: object): Uint8Array {
  const body = JSON.stringify({ format, ...fields })
  const checksum = crc32(bytesFromText(body)).toString(16).padStart(8, '0')
  return bytesFromText(`${body.slice(0, -1)},"checksum":"${checksum}"}\n`)
}

/** Returns `undefined` if the file is damaged. Throws `incompatible-peer` if its format is newer than `format`. */
export function decodeCheckedJson<Fields>(
  path: string,
  bytes: Uint8Array,
  format: number,
): Fields | undefined {
  const {
    format: fileFormat = 0,
    checksum: _,
    ...fields
  } = objectFromBytes<{ format: number; checksum: string }>(bytes) ?? {}
  if (!Buffer.from(encodeCheckedJson(fileFormat, fields)).equals(bytes)) return undefined
  refuseNewerFormat(path, fileFormat, format)
  return fileFormat === format ? (fields as Fields) : undefined
}
