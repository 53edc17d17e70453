/** Like `items.flatMap(partsOf)`, but several times faster. It is on the hot path of every lock and job. */
export function flattened<Item, Part>(
  items: readonly Item[],
  partsOf: (item: Item) => readonly Part[],
): Part[] {
  const parts: Part[] = []
  for (const item of items) for (const part of partsOf(item)) parts.push(part)
  return parts
}
