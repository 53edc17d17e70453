// The state that the counter CRDTs share: one count for each replica, merged by maximum.
import * as form from '../../core/contracts/binary-format.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'

/** The positive total that each replica has added, by replica name. */
export type Counts = ReadonlyMap<string, bigint>

/** The width of one replica's count on the wire, far beyond what single increments can reach. */
export const maxCountBits = 128
/** The longest replica name, in characters rather than bytes. */
const maxReplicaChars = 256

/** Keeps the greater count of each replica. Returns the entries of `into` that grew. */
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

/** Validates an amount to add to a counter, and returns it as a bigint. */
export function counterAmount(amount: bigint | number): bigint {
  if (typeof amount === 'bigint' ? amount >= 0n : isWholeNumber(amount)) return BigInt(amount)
  throw invalidArgument('amount', amount, 'a bigint, or a safe integer, of 0 or more')
}
