import { type ByteString, byteStringFromText, prefixEnd } from '../../../core/base/bytes.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'

/** The range of one key that is given as text. Throws `invalid-argument` if it is empty. */
export function keyRange(key: string): KeyRange {
  if (key === '') throw invalidArgument('key', key, 'at least one character')
  return { key: byteStringFromText(key) }
}

/** The range of all keys with `prefix`, starting at `first` if that is given. */
export function prefixKeyRange(
  prefix: string,
  first?: ByteString,
): { readonly key: ByteString; readonly end: ByteString | null } {
  const start = byteStringFromText(prefix)
  return {
    key: first !== undefined && first > start ? first : start,
    end: prefixEnd(start) ?? null,
  }
}
