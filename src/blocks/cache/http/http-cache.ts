import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Cache } from '../cache-types.ts'
import { type FetchHandler, fetchHandler } from './fetch-handler.ts'
import { type NodeMiddleware, nodeMiddleware } from './node-middleware.ts'
import { PageCache, type PageStatistics } from './page-cache.ts'
import { memoryStorage, type SharedPage, sharedStorage } from './page-storage.ts'

export interface HttpCacheOptions {
  /** The clock, randomness, network and disk in use, real or simulated. */
  readonly world: Pick<World, 'clock' | 'random' | 'timers' | 'logger'>
  /** A cache from `althing.caches`, to share responses between processes. Default: this process's memory. */
  readonly cache?: Cache<SharedPage>
  /** The memory limit in bytes, if no `cache` is given. Default 64 MiB. */
  readonly maxBytes?: number
  /** The size of the largest body to cache, in bytes. Default 1 MiB. */
  readonly maxBodyBytes?: number
  /** How long a request waits for a concurrent load of its page before it calls the handler itself. Default `'5m'`. */
  readonly loadWait?: Duration
}

/** The default values of the options. */
export const httpCacheDefaults = {
  maxBytes: 64 * 1024 * 1024,
  maxBodyBytes: 1024 * 1024,
  loadWait: '5m',
} as const

/**
 * Keeps responses for as long as their own `Cache-Control` says (RFC 9111). It never keeps one that sets a cookie,
 * and shares one with requests that carry credentials only if it is `public`.
 */
export interface HttpCache {
  /** The cache's counters in this process. */
  readonly statistics: PageStatistics
  /** The middleware. Register it with `app.use(cache.middleware)` before the routes to cache. */
  readonly middleware: NodeMiddleware
  /** Wraps a handler so that it runs only on cache misses: `serve({ fetch: cache.fetch(app.fetch) })`. */
  fetch<Rest extends readonly unknown[]>(
    handler: FetchHandler<Rest>,
  ): (request: Request, ...rest: Rest) => Promise<Response>
  /** Deletes the cached responses for an absolute URL. */
  delete(url: string): Promise<void>
}

/** Creates an HTTP response cache. Throws `invalid-argument` if an option is invalid. */
export function createHttpCache(given: HttpCacheOptions): HttpCache {
  const options = withDefaults(httpCacheDefaults, given)
  const { world, cache } = options
  assertKnownOptions(options, [...Object.keys(httpCacheDefaults), 'world', 'cache'])
  const maxBytes = wholeNumber('maxBytes', options.maxBytes, 1, Number.MAX_SAFE_INTEGER)
  const loadWaitMs = durationArgument('loadWait', options.loadWait)
  const storage =
    cache === undefined ? memoryStorage(world, maxBytes) : sharedStorage(world, cache, loadWaitMs)
  const pages = new PageCache(world, storage, {
    maxBodyBytes: wholeNumber('maxBodyBytes', options.maxBodyBytes, 0, 2 ** 30),
    loadWaitMs,
  })
  return {
    get statistics() {
      return pages.statistics
    },
    middleware: nodeMiddleware(pages),
    fetch: (handler) => fetchHandler(pages, handler),
    delete: (url) => pages.delete(url),
  }
}
