/** Yields the results of `steps` in order, with up to `ahead` in flight. Nothing starts before the first pull. */
export async function* readAhead<T>(steps: Iterable<() => Promise<T>>, ahead: number): AsyncGenerator<T> {
  const inFlight: Promise<T>[] = []
  for (const step of steps) {
    const result = step()
    // The result is awaited later, unless the reader stops first.
    result.catch(() => {})
    if (inFlight.push(result) >= ahead) yield await (inFlight.shift() as Promise<T>)
  }
  for (const result of inFlight) yield await result
}
