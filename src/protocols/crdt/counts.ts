import * as form from '../../core/contracts/binary-format.ts'

/** The positive total that each replica has added, by replica name. */
export type Counts = ReadonlyMap<string, bigint>

/** Bits of one replica's count on the wire: far beyond what can be counted by ones. */
export const maxCountBits = 128
/** Bytes of UTF-8 aside, what a name may have. */
const maxReplicaChars = 256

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

export const countsFormat: form.Format<Counts> = form.checked(
  form.map(
    form.checked(form.bigUint(maxCountBits), (count) => count > 0n, 'has an empty entry'),
    true,
  ),
  (counts) => [...counts.keys()].every((replica) => replica.length <= maxReplicaChars),
  'has a name of a replica that is too long',
)
