import { pagesIn } from '../../core/block/range-pages.ts'
import type { Store } from '../../core/contracts/store.ts'
import { fileKeys } from './file-keys.ts'
import type { Totals } from './quotas.ts'
import { decodeEntry, sizeOf } from './records.ts'

interface WalkOptions {
  readonly signal: AbortSignal
  /** The revision to read at. By default, each page is read at the latest one. */
  readonly revision?: number
}

/** A walk reads this many directories concurrently, since it mostly waits for the store. */
export const directoriesAtOnce = 32

/** Totals the bytes and names below a directory. Stops early once it has seen more than `maxNames`. */
export async function countBelow(
  store: Store,
  directory: string,
  { signal, revision }: WalkOptions,
  maxNames = Infinity,
): Promise<Totals> {
  let bytes = 0
  let names = 0
  const limit = Math.min(maxNames + 1, 1_000)
  for (const left = [directory]; left.length > 0 && names <= maxNames;) {
    const count = async (id: string): Promise<void> => {
      for await (const kvs of pagesIn(store, { ...fileKeys.entries(id), limit, revision }, { signal })) {
        names += kvs.length
        for (const entry of kvs.map(({ value }) => decodeEntry(value))) {
          if (entry.kind === 'file') bytes += sizeOf(entry.extents)
          else left.push(entry.id)
        }
        if (names > maxNames) return
      }
    }
    await Promise.all(left.splice(-directoriesAtOnce).map(count))
  }
  return { bytes, names }
}

/** Works on `atOnce` items at a time. Waits for all started work, and then rejects with the first failure. */
export async function eachAtOnce<T>(
  items: Iterable<T>,
  work: (item: T) => Promise<unknown>,
  atOnce = 8,
): Promise<void> {
  const left = [...items].reverse()
  const worker = async (): Promise<void> => {
    while (left.length > 0) await work(left.pop() as T)
  }
  const results = await Promise.allSettled(Array.from({ length: Math.min(atOnce, left.length) }, worker))
  for (const result of results) if (result.status === 'rejected') throw result.reason
}
