// Reads `source` ahead of the loop, and yields all items buffered since the last iteration. Reading pauses at
// `maxBytes`. After the loop ends, the source is closed only at its next item, so the caller should abort it too.
export async function* readAhead<Item>(
  source: AsyncIterable<Item>,
  bytesOf: (item: Item) => number,
  maxBytes: number,
): AsyncGenerator<Item[]> {
  const buffer = { items: [] as Item[], bytes: 0, isOver: false }
  let arrived = Promise.withResolvers<void>()
  let taken = Promise.withResolvers<void>()
  const pump = async (): Promise<void> => {
    for await (const item of source) {
      buffer.items.push(item)
      buffer.bytes += bytesOf(item)
      arrived.resolve()
      if (buffer.bytes >= maxBytes && !buffer.isOver) await taken.promise
      if (buffer.isOver) return
    }
  }
  const end = (): void => {
    buffer.isOver = true
    arrived.resolve()
    taken.resolve()
  }
  const pumping = pump()
  pumping.then(end, end)
  try {
    while (!buffer.isOver || buffer.items.length > 0) {
      await arrived.promise
      taken.resolve()
      arrived = Promise.withResolvers()
      taken = Promise.withResolvers()
      buffer.bytes = 0
      if (buffer.items.length > 0) yield buffer.items.splice(0)
    }
    await pumping
  } finally {
    end()
  }
}
