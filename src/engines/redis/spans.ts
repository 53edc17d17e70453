import { prefixEnd } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { bufferOf } from './command-args.ts'
import type { RedisArgument } from './library.ts'

/** Ranges that are named to the server; of more, everything is asked for, and looked through here. */
const maxSpans = 1_024
/** Of those, the ranges that are neither a key nor a prefix. */
const maxCompared = 64

/** How the server is told which keys are wanted: a single key and a prefix cost it nothing, another range a comparison of bytes. */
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
