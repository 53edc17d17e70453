import { firstWhere } from '../../../core/base/first-where.ts'
import type { Chunk, Pairs } from './chunk-format.ts'
import { copyItems, type Column, itemAt, lengthOf } from './column.ts'
import { compareKeys, type Key } from './job-definition.ts'
import { keyOrder } from './key-order.ts'

interface Cursor {
  readonly source: AsyncIterator<Chunk>
  /** Undefined once the source has ended. */
  chunk?: Chunk
  length: number
  at: number
}

/**
 * Merges sources that are sorted by key, holding one batch of each. Equal keys keep the order of the sources.
 *
 * Each round takes all pairs that no later batch can precede, and sorts them together. That is faster than comparing
 * the heads of the sources for each pair.
 */
export async function* merge(sources: readonly AsyncIterator<Chunk>[]): AsyncGenerator<Pairs> {
  let cursors = sources.map((source): Cursor => ({ source, length: 0, at: 0 }))
  for (;;) {
    await Promise.all(cursors.filter(({ length, at }) => at === length).map(refill))
    cursors = cursors.filter(({ chunk }) => chunk !== undefined)
    if (cursors.length === 0) return
    yield nextRound(cursors)
  }
}

async function refill(cursor: Cursor): Promise<void> {
  const next = await cursor.source.next()
  cursor.chunk = next.done === true ? undefined : next.value
  cursor.length = lengthOf(cursor.chunk?.keys ?? [])
  cursor.at = 0
}

/** Takes all pairs up to the smallest last key of any batch, and sorts them. */
function nextRound(cursors: readonly Cursor[]): Pairs {
  const lastKeys = cursors.map(({ chunk, length }) => itemAt((chunk as Chunk).keys, length - 1))
  const bound = lastKeys.reduce((a, b) => (compareKeys(b, a) < 0 ? b : a))
  // This source's next batch may continue with the key `bound`, so later sources hold back their pairs with that key.
  const boundingSource = lastKeys.indexOf(bound)
  const keys: Key[] = []
  const values: unknown[] = []
  let contributingSources = 0
  for (const [rank, cursor] of cursors.entries()) {
    const chunk = cursor.chunk as Chunk
    const from = cursor.at
    cursor.at = endOf(chunk.keys, from, bound, rank <= boundingSource)
    copyItems(chunk.keys, keys, from, cursor.at)
    copyItems(chunk.values, values, from, cursor.at)
    if (cursor.at > from) contributingSources++
  }
  if (contributingSources === 1) return { keys, values }
  const order = keyOrder(keys)
  return { keys: picked(keys, order), values: picked(values, order) }
}

function picked<T>(items: readonly T[], order: Uint32Array): T[] {
  const result = items.slice()
  for (let at = 0; at < order.length; at++) result[at] = items[order[at] as number] as T
  return result
}

/** The index of the first key beyond the bound. */
function endOf(keys: Column<Key>, from: number, bound: Key, includesBound: boolean): number {
  const isBeyond = (index: number): boolean => {
    const order = compareKeys(itemAt(keys, from + index), bound)
    return includesBound ? order > 0 : order >= 0
  }
  return from + firstWhere(lengthOf(keys) - from, isBeyond)
}
