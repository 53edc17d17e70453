import { prefixEnd } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { bufferOf } from './command-args.ts'
import type { RedisArgument } from './library.ts'

/** With more ranges than this, the client asks for all changes and filters them itself. */
const maxSpans = 1_024
/** The same limit for ranges that are neither a key nor a prefix. */
const maxCompared = 64

/** Encodes watched ranges for the script. A key or a prefix is cheap, while other ranges need byte comparisons. */
export function spanArgs(ranges: readonly KeyRange[]): RedisArgument[] {
  const spans = new Map<string, RedisArgument[]>()
  for (const range of ranges) spans.set(`${range.key}\u0100${range.end}`, spanOf(range))
  const compared = [...spans.values()].filter(([kind]) => kind === '<' || kind === '>')
  if (spans.size > maxSpans || compared.length > maxCompared) return ['1', '*']
  return [String(spans.size), ...[...spans.values()].flat()]
}

function spanOf({ key, end }: KeyRange): RedisArgument[] {
  if (end === undefined) return ['=', bufferOf(key)]
  if (end === null) return key === '' ? ['*'] : ['>', bufferOf(key)]
  return key !== '' && end === prefixEnd(key) ? ['^', bufferOf(key)] : ['<', bufferOf(key), bufferOf(end)]
}
