import { type Althing, open } from 'althing'
import { createMemoryCache } from 'althing/cache'
import { createNodeWorld } from 'althing/world'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { Cacheable, CacheableMemory } from 'cacheable'
import { LRUCache } from 'lru-cache'
import { type Rate, rateOf } from '../areas/id-figures.ts'

const entries = 10_000
const ttlMs = 300_000
const batch = 1_000

/** Twice as many as fit, so writes evict. */
const keys = Array.from({ length: 2 * entries }, (_, index) => `user:${index}`)
const value = { name: 'Ada', roles: ['admin'] }
type Value = typeof value

export type CacheMeasure = 'get' | 'set' | 'read-through'

/** What each cache does in a second, by its name. Ours comes first. */
export type CacheSpeeds = Readonly<Record<CacheMeasure, ReadonlyMap<string, Rate>>>

/** Caches of 10,000 entries that end after five minutes, in the memory of this process. */
export async function cacheSpeeds(): Promise<{ readonly speeds: CacheSpeeds; close(): Promise<void> }> {
  const althing = await open('memory:')
  const bento = new BentoCache({
    default: 'memory',
    stores: { memory: bentostore().useL1Layer(memoryDriver({ maxItems: entries })) },
  })
  return {
    speeds: {
      get: new Map([
        ['althing', reading(ours())],
        ['lru-cache', reading(lru())],
        ['cacheable', reading(cacheable())],
      ]),
      set: new Map([
        ['althing', writing(ours())],
        ['lru-cache', writing(lru())],
        ['cacheable', writing(cacheable())],
      ]),
      'read-through': new Map(await readThrough(althing, bento)),
    },
    close: async () => {
      await bento.disconnectAll()
      await althing.close()
    },
  }
}

interface SyncCache {
  get(key: string): Value | undefined
  set(key: string, value: Value): unknown
}

function ours(): SyncCache {
  return createMemoryCache<Value>({
    world: createNodeWorld({ dataFolder: '.' }),
    maxEntries: entries,
    ttl: ttlMs,
  })
}

function lru(): SyncCache {
  return new LRUCache<string, Value>({ max: entries, ttl: ttlMs })
}

function cacheable(): SyncCache {
  const cache = new CacheableMemory({ lruSize: entries, ttl: ttlMs, useClone: false })
  return { get: (key) => cache.get<Value>(key), set: (key, given) => cache.set(key, given) }
}

function reading(cache: SyncCache): Rate {
  for (let i = 0; i < entries; i++) cache.set(keys[i] as string, value)
  let next = 0
  return rateOf(() => {
    for (let i = 0; i < batch; i++) {
      next = (next + 7_919) % entries
      if (cache.get(keys[next] as string) === undefined) throw new Error('a value is missing')
    }
  }, batch)
}

function writing(cache: SyncCache): Rate {
  let next = 0
  return rateOf(() => {
    for (let i = 0; i < batch; i++) {
      next = (next + 7_919) % keys.length
      cache.set(keys[next] as string, value)
    }
  }, batch)
}

/** Values that are there, asked for by one caller with a function that would load them. */
async function readThrough(althing: Althing, bento: BentoCache<never>): Promise<[string, Rate][]> {
  const cache = althing.caches.open<Value>('bench', { memory: { maxEntries: entries } })
  const lruCache = new LRUCache<string, Value>({ max: entries, ttl: ttlMs, fetchMethod: () => value })
  const both = new Cacheable({ ttl: ttlMs })
  const load = (): Value => value
  const all: [string, (key: string) => Promise<unknown>][] = [
    ['althing', (key) => cache.getOrLoad(key, load)],
    ['lru-cache', (key) => lruCache.fetch(key)],
    ['bentocache', (key) => bento.getOrSet({ key, factory: load, ttl: ttlMs })],
    ['cacheable', (key) => both.getOrSet(key, async () => value)],
  ]
  return await Promise.all(
    all.map(async ([name, get]): Promise<[string, Rate]> => {
      for (let i = 0; i < batch; i++) await get(keys[i] as string)
      return [name, asking(get)]
    }),
  )
}

function asking(get: (key: string) => Promise<unknown>): Rate {
  return async (ms) => {
    const startMs = performance.now()
    let done = 0
    while (performance.now() - startMs < ms) {
      for (let i = 0; i < batch; i++) {
        if ((await get(keys[(i * 7_919) % batch] as string)) === undefined)
          throw new Error('a value is missing')
      }
      done += batch
    }
    return (done * 1_000) / (performance.now() - startMs)
  }
}
