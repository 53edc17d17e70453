/** Node.js warns when a signal has over ten listeners, and each call adds one. */
const atOnce = 8

/** Reads a few at a time, and returns the results in order. */
export async function inRounds<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (let from = 0; from < items.length; from += atOnce)
    results.push(...(await Promise.all(items.slice(from, from + atOnce).map(read))))
  return results
}
