import type { Segment } from './chunks.ts'

/** A partition is skewed if it is so many times the median, and not tiny. */
const skewFactor = 4
const minBytes = 64 * 1024

export interface MapOutput {
  readonly partitions: readonly (readonly Pick<Segment, 'bytes'>[])[]
  /** Its values need not all reach the same call of `reduce`. */
  readonly isDivisible: boolean
}

/** One reduce task: a partition, as far as these map tasks wrote it. */
export interface Piece {
  readonly partition: number
  readonly maps: readonly number[]
}

export function bytesOf(segments: readonly Pick<Segment, 'bytes'>[] = []): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** One piece for each partition that has data. A skewed one gets several: they share the divisible outputs, and each reads all the others. */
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
  const median = shares.map((each) => bytesOf(each)).sort((a, b) => a - b)[(count - 1) >> 1] ?? 0
  return shares.flatMap((all, partition) => {
    const whole = all.filter(({ isDivisible }) => !isDivisible)
    // A piece should not consist mostly of what all pieces read.
    const aim = bytesOf(all) > skewFactor * median ? Math.max(median, minBytes, bytesOf(whole)) : Infinity
    const groups: (typeof all)[] = all.length === 0 ? [] : [[]]
    for (const share of all.filter(({ isDivisible }) => isDivisible)) {
      if (bytesOf(groups.at(-1)) >= aim) groups.push([])
      groups.at(-1)?.push(share)
    }
    return groups.map((group) => ({
      partition,
      maps: [...whole, ...group].map(({ map }) => map).sort((a, b) => a - b),
    }))
  })
}
