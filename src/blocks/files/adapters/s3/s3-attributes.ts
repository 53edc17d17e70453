// Converts a blob's content type and metadata to and from S3's headers.
import { mapValues } from '../../../../core/base/map-values.ts'
import type { BlobAttributes } from '../../../../core/contracts/blobs.ts'

export interface S3Attributes {
  readonly ContentType?: string | undefined
  readonly Metadata?: Record<string, string> | undefined
}

/** S3's default content type. It is sent explicitly, since other servers would guess a type. */
const noType = 'binary/octet-stream'
const base64Mark = 'utf8:'
/** Matches the values that survive unchanged in a header. S3 would decode one that contains `=?`. */
const headerSafe = /^(?!utf8:|.*=\?)[!-~]+(?: [!-~]+)*$/

/** A value that a header cannot carry is stored as `utf8:BASE64`. */
export function attributesToS3({ contentType = noType, metadata = {} }: BlobAttributes): S3Attributes {
  const encode = (value: string): string =>
    headerSafe.test(value) ? value : base64Mark + Buffer.from(value).toString('base64')
  return { ContentType: contentType, Metadata: mapValues(metadata, encode) }
}

export function attributesFromS3({ ContentType = noType, Metadata = {} }: S3Attributes): BlobAttributes {
  const decode = (value: string): string =>
    value.startsWith(base64Mark) ? Buffer.from(value.slice(base64Mark.length), 'base64').toString() : value
  return {
    ...(ContentType !== noType && { contentType: ContentType }),
    ...(Object.keys(Metadata).length > 0 && { metadata: mapValues(Metadata, decode) }),
  }
}
