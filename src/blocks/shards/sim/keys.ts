/** Each key has a directory of its own, so that every division spreads them. */
const keysOf = (letter: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `${letter}${i}/v`)

export const accounts = keysOf('a', 5)
/** They come and go. */
export const items = keysOf('i', 4)
/** A lease's keys begin so. */
export const leased = keysOf('l', 3)
/** Read at every level. */
export const registers = keysOf('r', 5)

export const allKeys = [...accounts, ...items, ...leased, ...registers]

/** The keys that begin with a letter. */
export function rangeOf(letter: string): { readonly key: string; readonly end: string } {
  return { key: letter, end: `${letter}~` }
}
