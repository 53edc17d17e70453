/** Merges sorted sources into one, and reads them only as far as it is read. */
export function merged<T>(sources: readonly Iterable<T>[], isBefore: (a: T, b: T) => boolean): Iterable<T> {
  if (sources.length <= 1) return sources[0] ?? []
  const half = sources.length >> 1
  return mergedPair(merged(sources.slice(0, half), isBefore), merged(sources.slice(half), isBefore), isBefore)
}

function* mergedPair<T>(
  left: Iterable<T>,
  right: Iterable<T>,
  isBefore: (a: T, b: T) => boolean,
): Generator<T> {
  const others = right[Symbol.iterator]()
  let other = others.next()
  for (const item of left) {
    for (; other.done !== true && isBefore(other.value, item); other = others.next()) yield other.value
    yield item
  }
  for (; other.done !== true; other = others.next()) yield other.value
}
