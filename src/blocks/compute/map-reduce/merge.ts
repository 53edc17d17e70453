import type { Pairs } from './chunks.ts'
import { compareKeys, type Key } from './job-definition.ts'

interface Cursor {
  readonly source: AsyncIterator<Pairs>
  readonly rank: number
  readonly pairs: Pairs
  key: Key
  at: number
}

const batchLength = 4_096

/** Merges sources that are sorted by key. Equal keys keep the order of the sources. Holds one batch of each. */
export async function* merge(sources: readonly AsyncIterator<Pairs>[]): AsyncGenerator<Pairs> {
  const cursors: Cursor[] = []
  const refill = async (source: Cursor['source'], rank: number): Promise<void> => {
    const { done, value: pairs } = await source.next()
    if (done !== true) insert(cursors, { source, rank, pairs, key: pairs[0] as Key, at: 0 })
  }
  await Promise.all(sources.map(refill))
  let batch: Pairs = []
  for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
    const { pairs, key } = cursor
    let { at } = cursor
    for (; at < pairs.length && pairs[at] === key; at += 2) batch.push(key, pairs[at + 1])
    if (at === pairs.length || batch.length >= batchLength) {
      yield batch
      batch = []
    }
    if (at === pairs.length) await refill(cursor.source, cursor.rank)
    else {
      cursor.at = at
      cursor.key = pairs[at] as Key
      insert(cursors, cursor)
    }
  }
}

/** Keeps the next cursor last. A binary search compares half as many keys as a heap would. */
function insert(cursors: Cursor[], cursor: Cursor): void {
  let low = 0
  for (let high = cursors.length; low < high; ) {
    const middle = (low + high) >> 1
    const { key, rank } = cursors[middle] as Cursor
    if ((compareKeys(cursor.key, key) || cursor.rank - rank) < 0) low = middle + 1
    else high = middle
  }
  for (let at = cursors.length; at > low; at--) cursors[at] = cursors[at - 1] as Cursor
  cursors[low] = cursor
}
