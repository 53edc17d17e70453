// Plans the reduce tasks of a job, and divides a skewed partition among several of them.
import type { Segment } from './chunks.ts'

/** A partition is skewed if it is this many times the median size, and not tiny. */
const skewFactor = 4
const minBytes = 64 * 1024

export interface MapOutput {
  readonly partitions: readonly (readonly Pick<Segment, 'bytes'>[])[]
  /** True if this output's values for one key may go to different calls of `reduce`. */
  readonly isDivisible: boolean
}

/** One reduce task: the part of a partition that the map tasks `maps` wrote. */
export interface Piece {
  readonly partition: number
  readonly maps: readonly number[]
}

export function bytesOf(segments: readonly Pick<Segment, 'bytes'>[] = []): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}

// Returns one reduce task for each partition that has data, and several for a skewed one. Those divide the divisible
// outputs among them, and each reads all the other outputs. A share is one map task's output for one partition.
export function reducePieces(outputs: readonly MapOutput[], count: number): Piece[] {
  const shares = Array.from({ length: count }, (_, partition) =>
    outputs
      .map(({ partitions, isDivisible }, map) => ({
        map,
        isDivisible,
        bytes: bytesOf(partitions[partition]),
      }))
      .filter(({ bytes }) => bytes > 0),
  )
  const median = shares.map((each) => bytesOf(each)).sort((a, b) => a - b)[Math.floor((count - 1) / 2)] ?? 0
  return shares.flatMap((partitionShares, partition) => {
    const indivisible = partitionShares.filter(({ isDivisible }) => !isDivisible)
    // A piece's own share should be no smaller than the data that every piece reads.
    const targetBytes =
      bytesOf(partitionShares) > skewFactor * median
        ? Math.max(median, minBytes, bytesOf(indivisible))
        : Infinity
    const groups: (typeof partitionShares)[] = partitionShares.length === 0 ? [] : [[]]
    for (const share of partitionShares.filter(({ isDivisible }) => isDivisible)) {
      if (bytesOf(groups.at(-1)) >= targetBytes) groups.push([])
      groups.at(-1)?.push(share)
    }
    return groups.map((group) => ({
      partition,
      maps: [...indivisible, ...group].map(({ map }) => map).sort((a, b) => a - b),
    }))
  })
}
