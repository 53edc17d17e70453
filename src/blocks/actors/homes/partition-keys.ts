import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { textOfKey } from '../../../core/store/keys.ts'
import { families, partitionOf } from '../actor-keys.ts'
import type { Layout } from '../actor-listing.ts'

export type PartitionKeys = ReturnType<typeof partitionKeys>

/** The keys that a store holds for some partitions of an actor type, except their fences. A move copies these. */
export function partitionKeys(
  { keys, prefix, parts, partitions: count }: Layout,
  partitions: readonly number[],
) {
  const wanted = new Set(partitions)
  const fieldPrefixes = parts.map((part) => byteStringFromText(`${prefix}${part}/`))
  const familyPrefixes = families.flatMap((family) => partitions.map((each) => keys.of(family, each)))
  return {
    /** The ranges to scan. State keys do not name their partition, so filter the results with `has`. */
    spans: [...fieldPrefixes, ...familyPrefixes].map((each) => prefixRange(each)),
    /** A key under the state's prefix that belongs to no field. A move writes it to advance its watch. */
    marker: `${byteStringFromText(prefix)}${keys.root}moving`,
    /** Whether a key is of these partitions: ROOT/FAMILY/PARTITION/... by number, or PREFIX/FIELD/ID by id. */
    has(key: string): boolean {
      if (key.startsWith(keys.root)) {
        const rest = key.slice(keys.root.length)
        const family = families.find((each) => rest.startsWith(`${each}/`))
        return family !== undefined && wanted.has(Number.parseInt(rest.slice(family.length + 1), 10))
      }
      const field = fieldPrefixes.find((each) => key.startsWith(each))
      return field !== undefined && wanted.has(partitionOf(textOfKey(key.slice(field.length)), count))
    },
  }
}
