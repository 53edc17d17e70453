/** As `items.flatMap(partsOf)`, which takes several times as long. For the paths of every lock and job. */
export function flattened<Item, Part>(
  items: readonly Item[],
  partsOf: (item: Item) => readonly Part[],
): Part[] {
  const parts: Part[] = []
  for (const item of items) for (const part of partsOf(item)) parts.push(part)
  return parts
}
