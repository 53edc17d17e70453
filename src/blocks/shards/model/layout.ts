// Computes which positions each shard owns, for a new store or a split, and describes them for operators.
import { textFromByteString } from '../../../core/base/bytes.ts'
import type { Division } from '../../../core/contracts/shards.ts'
import { hashAt, maxHashes, hashOf, hashPosition } from './division.ts'
import { intervalsOf, type Position, type Spans, union } from './spans.ts'

/** The points per shard on the ring. With this many, most shards are within an eighth of the mean size. */
const virtualNodes = 64

/** Returns each shard's spans in a new store. `boundaries` are the ascending cuts of a division by range. */
export function firstSpans(by: Division, ids: readonly number[], boundaries: readonly Position[]): Spans[] {
  if (by === 'consistent-hash') return ringSpans(ids)
  const equalShare = (i: number): Position => hashPosition(Math.floor((maxHashes * (i + 1)) / ids.length))
  const cuts = by === 'range' ? boundaries : ids.slice(1).map((_, i) => equalShare(i))
  // A shard's span runs from one cut to the next. The last has no end.
  return ids.map((_, i) => ['', ...cuts].slice(i, i + 2))
}

/** Consistent hashing (Karger et al., 1997): a shard owns the arcs that end at its points on the ring. */
export function ringSpans(ids: readonly number[]): Spans[] {
  const owners = new Map<Position, number>()
  for (const id of ids)
    for (let point = 0; point < virtualNodes; point++) owners.set(hashPosition(hashOf(`${id}#${point}`)), id)
  const points = [...owners.keys()].sort()
  const spans = new Map<number, Spans>()
  for (const [i, from] of ['', ...points].entries()) {
    const to = points[i]
    const owner = owners.get(to ?? (points[0] as Position)) as number
    spans.set(owner, union(spans.get(owner) ?? [], to === undefined ? [from] : [from, to]))
  }
  return ids.map((id) => spans.get(id) ?? [])
}

/** Returns the position that divides the spans' hashes in half, or `undefined` if there are too few. */
export function middleOf(spans: Spans): Position | undefined {
  let remaining = Math.floor(hashesIn(spans) / 2)
  if (remaining === 0) return undefined
  for (const { from, to } of intervalsOf(spans)) {
    const size = hashAt(to) - hashAt(from)
    if (remaining < size) return hashPosition(hashAt(from) + remaining)
    remaining -= size
  }
  return undefined
}

/** Describes spans in words, for operators. */
export function describeSpans(by: Division, spans: Spans): string {
  const intervals = intervalsOf(spans)
  if (intervals.length === 0) return 'nothing'
  if (by === 'range') return intervals.map(({ from, to }) => describeKeys(from, to)).join(', ')
  const share = `${((100 * hashesIn(spans)) / maxHashes).toFixed(1)} %`
  if (by === 'consistent-hash') return `${share} of the ring`
  if (by === 'hash') return `${share} of the hashes`
  // A directory that was assigned to this shard is a span of one position: four bytes of hash, then its name.
  const named = intervals
    .filter(({ from, to }) => to === `${from}\0`)
    .map(({ from }) => quoted(from.slice(4)))
  return named.length === 0
    ? `${share} of the directories`
    : `${named.join(', ')}, and ${share} of the others`
}

function hashesIn(spans: Spans): number {
  return intervalsOf(spans).reduce((sum, { from, to }) => sum + hashAt(to) - hashAt(from), 0)
}

function describeKeys(from: Position, to: Position | null): string {
  if (to === null) return from === '' ? 'all keys' : `from ${quoted(from)}`
  return from === '' ? `before ${quoted(to)}` : `from ${quoted(from)}, before ${quoted(to)}`
}

function quoted(bytes: Position): string {
  return JSON.stringify(textFromByteString(bytes))
}
