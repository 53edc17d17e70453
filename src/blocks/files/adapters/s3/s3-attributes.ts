import { mapValues } from '../../../../core/base/map-values.ts'
import type { BlobAttributes } from '../../../../core/contracts/blobs.ts'

export interface S3Attributes {
  readonly ContentType?: string | undefined
  readonly Metadata?: Record<string, string> | undefined
}

/** What S3 gives an object without a type. It is sent too: other servers would guess one. */
const noType = 'binary/octet-stream'
const coded = 'utf8:'
/** A header keeps only such a value as it is. S3 would decode one with `=?`. */
const plain = /^(?!utf8:|.*=\?)[!-~]+(?: [!-~]+)*$/

/** A value that a header cannot carry is stored as `utf8:BASE64`. */
export function attributesToS3({ contentType = noType, metadata = {} }: BlobAttributes): S3Attributes {
  const encode = (value: string): string =>
    plain.test(value) ? value : coded + Buffer.from(value).toString('base64')
  return { ContentType: contentType, Metadata: mapValues(metadata, encode) }
}

export function attributesFromS3({ ContentType = noType, Metadata = {} }: S3Attributes): BlobAttributes {
  const decode = (value: string): string =>
    value.startsWith(coded) ? Buffer.from(value.slice(coded.length), 'base64').toString() : value
  return {
    ...(ContentType !== noType && { contentType: ContentType }),
    ...(Object.keys(Metadata).length > 0 && { metadata: mapValues(Metadata, decode) }),
  }
}
