import { createDeferred } from '../../../core/base/deferred.ts'

/**
 * Gives all items that have arrived since the loop last asked. The source waits while they have `maxBytes` or more. It is left at its next item after the
 * loop has ended, so the caller ends it too.
 */
export async function* readAhead<Item>(
  source: AsyncIterable<Item>,
  bytesOf: (item: Item) => number,
  maxBytes: number,
): AsyncGenerator<Item[]> {
  const held = { items: [] as Item[], bytes: 0, isOver: false }
  let arrived = createDeferred<void>()
  let taken = createDeferred<void>()
  const pump = async (): Promise<void> => {
    for await (const item of source) {
      held.items.push(item)
      held.bytes += bytesOf(item)
      arrived.resolve()
      if (held.bytes >= maxBytes && !held.isOver) await taken.promise
      if (held.isOver) return
    }
  }
  const end = (): void => {
    held.isOver = true
    arrived.resolve()
    taken.resolve()
  }
  const pumping = pump()
  pumping.then(end, end)
  try {
    while (!held.isOver || held.items.length > 0) {
      await arrived.promise
      taken.resolve()
      ;[arrived, taken] = [createDeferred(), createDeferred()]
      held.bytes = 0
      if (held.items.length > 0) yield held.items.splice(0)
    }
    await pumping
  } finally {
    end()
  }
}
