import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { rangeEnd } from '../../core/model/key-space.ts'
import { limits } from './server-settings.ts'

/** After every key there can be: so that every range has two bounds, which an index can be asked for. */
const afterAll: ByteString = '\u00ff'.repeat(limits.keyBytesMax + 1)

/** `from <= key < end`, whatever form the range had. */
export function boundsOf(range: KeyRange): { readonly from: ByteString; readonly end: ByteString } {
  return { from: range.key, end: rangeEnd(range) ?? afterAll }
}

export function bufferOf(bytes: ByteString): Buffer {
  return Buffer.from(bytes, 'latin1')
}

/** These keys are not rows of `keys`: the server's functions answer them from the tables of the queues. */
export const jobKeyPattern = /^\/althing\/queues\/([^/]+)\/(?:job|fence)\//
