// The public constructors of the caches that need no store. They use this process's clock unless given a `world`.
import type { World } from '../../../core/contracts/world.ts'
import { processWorld } from '../../../world/process-world.ts'
import * as http from '../http/http-cache.ts'
import * as memory from '../memory/memory-cache.ts'

type WorldOptional<Options extends { readonly world: Partial<World> }> = Omit<Options, 'world'> &
  Partial<Pick<Options, 'world'>>

/**
 * Creates a bounded cache in this process's memory. Throws `invalid-argument` if an option is invalid.
 *
 * @example
 * ```ts
 * import { createMemoryCache } from 'althing/cache'
 * const cache = createMemoryCache<string>({ ttl: '1m' })
 * cache.set('greeting', 'hello')
 * ```
 */
export function createMemoryCache<V>(
  options: WorldOptional<memory.MemoryCacheOptions<V>> = {},
): memory.MemoryCache<V> {
  return memory.createMemoryCache({ ...options, world: options.world ?? processWorld() })
}

/** Creates an HTTP response cache. Throws `invalid-argument` if an option is invalid. */
export function createHttpCache(options: WorldOptional<http.HttpCacheOptions> = {}): http.HttpCache {
  return http.createHttpCache({ ...options, world: options.world ?? processWorld() })
}
