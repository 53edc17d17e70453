import { textFromByteString } from '../../../core/base/bytes.ts'
import type { Division } from '../../../core/contracts/shards.ts'
import { hashAt, maxHashes, hashOf, hashPosition } from './division.ts'
import { intervalsOf, type Position, type Spans, union } from './spans.ts'

/** Points of each shard on the ring: with so many, most shards hold within an eighth of the mean. */
const virtualNodes = 64

/** The spans of each shard of a new store. `boundaries`: of a division by range, rising. */
export function firstSpans(by: Division, ids: readonly number[], boundaries: readonly Position[]): Spans[] {
  if (by === 'consistent-hash') return ringSpans(ids)
  const cuts =
    by === 'range'
      ? boundaries
      : ids.slice(1).map((_, i) => hashPosition(Math.floor((maxHashes * (i + 1)) / ids.length)))
  return ids.map((_, i) => ['', ...cuts].slice(i, i + 2))
}

/** Each shard has the arcs that end at its points (Karger and others, 1997). So one more shard takes from all, and nothing else moves. */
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

/** The position that leaves half of the hashes on each side; `undefined` where there are too few. */
export function middleOf(spans: Spans): Position | undefined {
  let left = Math.floor(hashesIn(spans) / 2)
  if (left === 0) return undefined
  for (const { from, to } of intervalsOf(spans)) {
    const size = hashAt(to) - hashAt(from)
    if (left < size) return hashPosition(hashAt(from) + left)
    left -= size
  }
  return undefined
}

/** For people. */
export function describeSpans(by: Division, spans: Spans): string {
  const intervals = intervalsOf(spans)
  if (intervals.length === 0) return 'nothing'
  if (by === 'range') return intervals.map(({ from, to }) => describeKeys(from, to)).join(', ')
  const share = `${((100 * hashesIn(spans)) / maxHashes).toFixed(1)} %`
  if (by === 'consistent-hash') return `${share} of the ring`
  if (by === 'hash') return `${share} of the hashes`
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
