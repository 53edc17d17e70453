import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { rangeEnd } from '../../core/model/key-space.ts'
import { limits } from './server-settings.ts'

/** Sorts after every possible key, so that every range has two bounds for an index scan. */
const afterAll: ByteString = '\u00ff'.repeat(limits.keyBytesMax + 1)

/** Converts any form of range to the bounds `from <= key < end`. */
export function boundsOf(range: KeyRange): { readonly from: ByteString; readonly end: ByteString } {
  return { from: range.key, end: rangeEnd(range) ?? afterAll }
}

export function bufferOf(bytes: ByteString): Buffer {
  return Buffer.from(bytes, 'latin1')
}

/** These keys are not rows of `keys`: the server's functions answer them from the tables of the queues. */
export const jobKeyPattern = /^\/althing\/queues\/([^/]+)\/(?:job|fence)\//
