/** The results of `steps`, in order, with up to `ahead` of them under way. Nothing starts before the first is asked for. */
export async function* readAhead<T>(steps: Iterable<() => Promise<T>>, ahead: number): AsyncGenerator<T> {
  const underWay: Promise<T>[] = []
  for (const step of steps) {
    const result = step()
    // It is awaited in its turn, unless the reader leaves first.
    result.catch(() => {})
    if (underWay.push(result) >= ahead) yield await (underWay.shift() as Promise<T>)
  }
  for (const result of underWay) yield await result
}
