/**
 * Values in a row. Many strings are kept as one, and cut only when they are asked for: the collector then has one object to move instead of thousands, and they lie
 * together in the processor's cache.
 */
export type Column<T = unknown> = readonly T[] | Texts

export interface Texts {
  readonly text: string
  /** Where each string ends in it. */
  readonly ends: Uint32Array
}

/** `undefined` unless all are strings. */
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
  return (
    'ends' in column ? column.text.slice(at === 0 ? 0 : column.ends[at - 1], column.ends[at]) : column[at]
  ) as T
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
