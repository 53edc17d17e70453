import { randomId } from '../../../core/block/names.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Cache } from '../cache-types.ts'
import { createMemoryCache } from '../memory/memory-cache.ts'
import { readShared, type TwoLevelCache } from '../two-level-cache.ts'
import type { StoredPage, StoredResponse } from './stored-response.ts'

/** Where the HTTP cache keeps pages: in memory, or in a shared cache. A page that is lost is loaded again. */
export interface PageStorage {
  /** The limit for all bodies of one page together. */
  readonly pageBytesMax: number
  get(key: string): StoredPage | undefined | Promise<StoredPage | undefined>
  /** Call it before a load begins. Its result keeps `set` from undoing another process's later `delete`. */
  begin?(key: string): Promise<LoadStart>
  set(key: string, page: StoredPage, ttlMs: number, start: LoadStart | undefined): unknown
  delete(key: string): unknown
}

export interface LoadStart {
  readonly atMs: number
  /** The id of the page's latest deletion, if that was recent. */
  readonly deletion: unknown
}

/** The cached responses of one URL, as JSON. */
export type SharedPage = readonly (Omit<StoredResponse, 'body'> & {
  /** The response body, in base64. */
  readonly body: string
})[]

/** With its headers, and a third larger in base64, a page of this size still fits in a store's value. */
export const maxSharedBytes = 700 * 1_024
const maxEntries = 1_000_000
/** An estimate of the memory that a response takes besides its body. */
const headBytes = 1_024
/** The least time for which a deletion is remembered. The response of a longer load is not stored. */
const minDeletionMs = 5 * 60_000

export function memoryStorage(
  world: Pick<World, 'clock' | 'random' | 'timers'>,
  maxBytes: number,
): PageStorage {
  const pages = createMemoryCache<StoredPage>({
    world,
    maxEntries,
    maxWeight: maxBytes,
    weigh: (page) => page.reduce((sum, { body }) => sum + body.length + headBytes, 0),
  })
  return {
    pageBytesMax: maxBytes,
    get: (key) => pages.get(key),
    set: (key, page, ttlMs) => pages.set(key, page, { ttl: ttlMs }),
    delete: (key) => pages.delete(key),
  }
}

// `delete` records a new id before it removes the page, and `set` looks for a new id after it has stored the page.
// However two processes interleave, one of them therefore removes a response that was begun before the deletion.
export function sharedStorage(
  world: Pick<World, 'clock' | 'random'>,
  pages: Cache<SharedPage>,
  loadWaitMs: number,
): PageStorage {
  const deletions = pages as unknown as TwoLevelCache<string>
  const deletionMs = Math.max(minDeletionMs, loadWaitMs)
  /** An id that cannot be read equals no other. */
  const deletionOf = (key: string) => deletions[readShared](`deleted ${key}`).catch(() => Symbol())
  /** A page is decoded only once, for as long as the cache holds it in this process. */
  const decoded = new WeakMap<SharedPage, StoredPage>()
  return {
    pageBytesMax: maxSharedBytes,
    get: async (key) => {
      const shared = await pages.get(key)
      if (shared === undefined) return undefined
      const known = decoded.get(shared)
      if (known !== undefined) return known
      const page = shared.map((response) => ({ ...response, body: Buffer.from(response.body, 'base64') }))
      decoded.set(shared, page)
      return page
    },
    begin: async (key) => ({ atMs: world.clock.monotonicMs(), deletion: await deletionOf(key) }),
    set: async (key, page, ttlMs, start) => {
      if (start === undefined || world.clock.monotonicMs() - start.atMs >= deletionMs) return
      const shared = page.map((response) => ({
        ...response,
        body: Buffer.from(response.body).toString('base64'),
      }))
      if (!(await pages.set(key, shared, { ttl: ttlMs }))) return
      const deletion = await deletionOf(key)
      if (deletion !== undefined && deletion !== start.deletion) await pages.delete(key)
    },
    delete: async (key) => {
      try {
        await deletions.set(`deleted ${key}`, randomId(world), { ttl: deletionMs })
      } finally {
        await pages.delete(key)
      }
    },
  }
}
