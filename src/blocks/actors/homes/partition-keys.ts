import { byteStringFromText, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { textOfKey } from '../../../core/store/keys.ts'
import { families, partitionOf } from '../actor-keys.ts'
import type { Layout } from '../actor-listing.ts'

/** The keys that a store holds for some partitions of an actor type, except their fences. A move copies these. */
export class PartitionKeys {
  /** The ranges to scan. State keys do not name their partition, so filter the results with `has`. */
  readonly spans: readonly KeySpan[]
  /** A key under the state's prefix that belongs to no field. A move writes it to advance its watch. */
  readonly marker: string
  readonly #layout: Layout
  readonly #partitions: ReadonlySet<number>
  readonly #fields: readonly string[]

  constructor(layout: Layout, partitions: readonly number[]) {
    const { keys, prefix, parts } = layout
    this.#layout = layout
    this.#partitions = new Set(partitions)
    this.#fields = parts.map((part) => byteStringFromText(`${prefix}${part}/`))
    const familyPrefixes = families.flatMap((family) =>
      partitions.map((partition) => keys.of(family, partition)),
    )
    this.spans = [...this.#fields, ...familyPrefixes].map((each) => prefixRange(each))
    this.marker = `${byteStringFromText(prefix)}${keys.root}moving`
  }

  has(key: string): boolean {
    const { keys, partitions } = this.#layout
    if (key.startsWith(keys.root)) {
      const rest = key.slice(keys.root.length)
      const family = families.find((each) => rest.startsWith(`${each}/`))
      return family !== undefined && this.#partitions.has(Number.parseInt(rest.slice(family.length + 1), 10))
    }
    const field = this.#fields.find((each) => key.startsWith(each))
    return (
      field !== undefined && this.#partitions.has(partitionOf(textOfKey(key.slice(field.length)), partitions))
    )
  }
}
