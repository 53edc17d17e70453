// The keys that the shard simulation uses.

/** Each key has its own directory, so that every partitioning scheme spreads them. */
const keysOf = (letter: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `${letter}${i}/v`)

export const accounts = keysOf('a', 5)
/** Keys that are created and deleted. */
export const items = keysOf('i', 4)
/** The prefixes of keys that are attached to leases. */
export const leased = keysOf('l', 3)
/** Keys that are read at every consistency level. */
export const registers = keysOf('r', 5)

export const allKeys = [...accounts, ...items, ...leased, ...registers]

/** Returns the range of the keys that start with a letter. */
export function rangeOf(letter: string): { readonly key: string; readonly end: string } {
  return { key: letter, end: `${letter}~` }
}
