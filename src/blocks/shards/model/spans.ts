import type { ByteString } from '../../../core/base/bytes.ts'
import { firstWhere } from '../../../core/base/first-where.ts'

/** A key's position in the space that is divided among the shards. */
export type Position = ByteString

/**
 * A set of key ranges, as a sorted list of alternating starts and ends. `['a', 'c', 'x']` means from `a` up
 * to `c`, and from `x` onward.
 */
export type Spans = readonly Position[]

export function holds(spans: Spans, position: Position): boolean {
  return firstWhere(spans.length, (i) => (spans[i] as Position) > position) % 2 === 1
}

export function union(a: Spans, b: Spans): Spans {
  return combine(a, b, (inA, inB) => inA || inB)
}

export function without(a: Spans, b: Spans): Spans {
  return combine(a, b, (inA, inB) => inA && !inB)
}

export function common(a: Spans, b: Spans): Spans {
  return combine(a, b, (inA, inB) => inA && inB)
}

/** Returns the spans as intervals. `to` is `null` for an interval without an end. */
export function intervalsOf(spans: Spans): { readonly from: Position; readonly to: Position | null }[] {
  return spans.flatMap((from, i) => (i % 2 === 0 ? [{ from, to: spans[i + 1] ?? null }] : []))
}

function combine(a: Spans, b: Spans, isKept: (inA: boolean, inB: boolean) => boolean): Spans {
  const edges: Position[] = []
  for (const edge of [...new Set([...a, ...b])].sort()) {
    const isInsideSpan = edges.length % 2 === 1
    if (isKept(holds(a, edge), holds(b, edge)) !== isInsideSpan) edges.push(edge)
  }
  return edges
}
