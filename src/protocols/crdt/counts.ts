import type { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'

/** What each replica has counted by itself; all > 0. */
export type Counts = ReadonlyMap<string, bigint>

/** Bits of one replica's count on the wire: far beyond what can be counted by ones. */
export const countBitsMax = 128
/** Bytes of UTF-8 aside, what a name may have. */
const replicaCharsMax = 256

/** Takes the greater of each entry. Returns the entries of `into` that grew. */
export function mergeCounts(into: Map<string, bigint>, from: Counts): Map<string, bigint> {
  const grown = new Map<string, bigint>()
  for (const [replica, count] of from) {
    if (count <= (into.get(replica) ?? 0n)) continue
    into.set(replica, count)
    grown.set(replica, count)
  }
  return grown
}

export function sumOf(counts: Counts): bigint {
  let sum = 0n
  for (const count of counts.values()) sum += count
  return sum
}

export function writeCounts(writer: BinaryWriter, counts: Counts): void {
  writer.uint(counts.size)
  for (const [replica, count] of [...counts].sort(([a], [b]) => (a < b ? -1 : 1))) {
    writer.text(replica)
    writer.bigUint(count)
  }
}

/** Throws `corrupt` for what {@link writeCounts} cannot have written. */
export function readCounts(reader: BinaryReader): Counts {
  const counts = new Map<string, bigint>()
  let last = ''
  for (let left = reader.count(2); left > 0; left--) {
    const replica = reader.text()
    const count = reader.bigUint(countBitsMax)
    if (replica <= last || replica.length > replicaCharsMax)
      throw reader.corrupt('has names of replicas out of order, or one that is too long')
    if (count === 0n) throw reader.corrupt('has an empty entry')
    counts.set(replica, count)
    last = replica
  }
  return counts
}
