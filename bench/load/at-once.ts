/** Works through `items` in order, on at most `maxAtOnce` of them at a time. Rejects with the first failure. */
export async function forEachAtOnce<Item>(
  items: readonly Item[],
  maxAtOnce: number,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const rest = items.values()
  const worker = async (): Promise<void> => {
    for (const item of rest) await work(item)
  }
  await Promise.all(Array.from({ length: Math.min(maxAtOnce, items.length) }, worker))
}
