import type { World } from '../../../core/contracts/world.ts'
import type { Cache } from '../cache-types.ts'
import { createMemoryCache } from '../memory/memory-cache.ts'
import type { StoredPage, StoredResponse } from './stored-response.ts'

/** Where the HTTP cache keeps pages: in memory, or in a shared cache. A page that is lost is loaded again. */
export interface PageStorage {
  /** The limit for all bodies of one page together. */
  readonly pageBytesMax: number
  get(key: string): StoredPage | undefined | Promise<StoredPage | undefined>
  set(key: string, page: StoredPage, ttlMs: number): unknown
  delete(key: string): unknown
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

export function sharedStorage(pages: Cache<SharedPage>): PageStorage {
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
    set: (key, page, ttlMs) => {
      const shared = page.map((response) => ({
        ...response,
        body: Buffer.from(response.body).toString('base64'),
      }))
      return pages.set(key, shared, { ttl: ttlMs })
    },
    delete: (key) => pages.delete(key),
  }
}
