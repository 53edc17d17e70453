/** Splits items, in order, into chunks within both limits. An oversized item gets a chunk to itself. */
export function* inChunks<Item>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
  { maxCount = Infinity, bytesMax }: { readonly maxCount?: number; readonly bytesMax: number },
): Generator<Item[]> {
  let chunk: Item[] = []
  let bytes = 0
  for (const item of items) {
    const size = bytesOf(item)
    if (chunk.length === maxCount || (chunk.length > 0 && bytes + size > bytesMax)) {
      yield chunk
      chunk = []
      bytes = 0
    }
    chunk.push(item)
    bytes += size
  }
  if (chunk.length > 0) yield chunk
}
