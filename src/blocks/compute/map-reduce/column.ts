/**
 * The keys or the values of a chunk. Strings are joined into one and sliced on demand. The garbage collector then
 * moves one object instead of thousands, and the characters are adjacent in the CPU cache.
 */
export type Column<T = unknown> = readonly T[] | Texts

export interface Texts {
  readonly text: string
  /** The offset in `text` at which each string ends. */
  readonly ends: Uint32Array
}

/** Joins the items into one text. Returns `undefined` unless all of them are strings. */
export function textsOf(items: readonly unknown[]): Texts | undefined {
  if (typeof items[0] !== 'string') return undefined
  const ends = new Uint32Array(items.length)
  for (let at = 0, end = 0; at < ends.length; at++) {
    const item = items[at]
    if (typeof item !== 'string') return undefined
    ends[at] = end += item.length
  }
  return { text: items.join(''), ends }
}

export function lengthOf(column: Column): number {
  return 'ends' in column ? column.ends.length : column.length
}

export function itemAt<T>(column: Column<T>, at: number): T {
  if (!('ends' in column)) return column[at] as T
  return column.text.slice(at === 0 ? 0 : column.ends[at - 1], column.ends[at]) as T
}

/** Appends the items `from <= index < to`. */
export function copyItems<T>(column: Column<T>, into: T[], from = 0, to = lengthOf(column)): T[] {
  if ('ends' in column) {
    const { text, ends } = column
    for (let at = from, start = at === 0 ? 0 : ends[at - 1]; at < to; start = ends[at++])
      into.push(text.slice(start, ends[at]) as T)
  } else for (let at = from; at < to; at++) into.push(column[at] as T)
  return into
}
