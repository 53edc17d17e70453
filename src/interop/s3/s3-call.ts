import type { Buckets } from '../../blocks/files/buckets/buckets.ts'
import type { ObjectName } from '../../blocks/files/buckets/object-rules.ts'
import { isoSeconds } from '../../core/base/format-time.ts'
import type { ChecksumName } from './checksums.ts'
import type { Payload } from './payload.ts'
import type { S3Request } from './s3-request.ts'
import { type Xml, xmlText } from './xml.ts'

/** An authenticated S3 request. The bucket and the key are empty if its path has none. */
export interface S3Call extends S3Request, ObjectName {
  readonly buckets: Buckets
  /** The body. The client is told to send it when it is first read. */
  payload(options?: {
    readonly wanted?: ChecksumName | undefined
    readonly headers?: S3Request['headers']
  }): Payload
}

export interface S3Reply {
  /** Default 200. */
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | AsyncIterable<Uint8Array>
}

export function xmlReply(root: string, content: Xml | string): S3Reply {
  return { headers: { 'content-type': 'application/xml' }, body: xmlText(root, content) }
}

/** The owner that replies name, since files have none. */
export const owner = { ID: 'althing', DisplayName: 'althing' }

/** Formats as `2026-01-31T12:00:00.000Z`, in whole seconds, so that it equals the object's `Last-Modified`. */
export function isoTime(wallMs: number): string {
  return isoSeconds(wallMs).replace('Z', '.000Z')
}
