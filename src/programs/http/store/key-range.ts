import { type ByteString, byteStringFromText, prefixEnd } from '../../../core/base/bytes.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'

/** One key, given as text. Throws `invalid-argument` for an empty one: no key is. */
export function keyRange(key: string): KeyRange {
  if (key === '') throw invalidArgument('key', key, 'at least one character')
  return { key: byteStringFromText(key) }
}

/** All keys that start with `prefix`, from `first` on (included) when that is given. */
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
