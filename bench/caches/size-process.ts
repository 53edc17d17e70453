import { LRUCache } from 'lru-cache'
import { createMemoryCache } from '../../src/blocks/cache/memory/memory-cache.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'

/** Fills a cache, and prints what an entry costs. Run with `--expose-gc`. */
const [kind, size] = [process.argv[2], Number(process.argv[3])]
const ttlMs = 300_000
const rounds = 5
const calls = 500_000

interface Cache {
  get(key: string): unknown
  set(key: string, value: number): unknown
}

function createCache(): Cache {
  if (kind === 'lru-cache') return new LRUCache<string, number>({ max: size, ttl: ttlMs })
  const world = createNodeWorld({ dataFolder: 'unused' })
  return createMemoryCache<number>({ world, policy: kind as 'lru' | 'lfu', maxEntries: size, ttl: ttlMs })
}

function memoryBytes(): number {
  for (let i = 0; i < 3; i++) globalThis.gc?.()
  return process.memoryUsage().heapUsed + process.memoryUsage().external
}

/** Nanoseconds of processor time: the least of some rounds, as other programs only add to it. */
function cost(call: (at: number) => void): number {
  const found = Array.from({ length: rounds }, (_, round) => {
    const before = process.cpuUsage()
    for (let at = round * calls; at < (round + 1) * calls; at++) call(at)
    const { user, system } = process.cpuUsage(before)
    return ((user + system) * 1_000) / calls
  })
  return Math.round(Math.min(...found))
}

const keys = Array.from({ length: 2 * size }, (_, at) => `user:${at}`)
// Once used as keys, texts keep their hash.
for (const key of keys) new Set<string>().add(key)
const before = memoryBytes()
const cache = createCache()
for (let at = 0; at < size; at++) cache.set(keys[at] as string, at)
const bytes = Math.round((memoryBytes() - before) / size)
/** A prime, so that the keys come in no order. */
const stride = 7_919
const getNs = cost((at) => void cache.get(keys[(at * stride) % size] as string))
const evictNs = cost((at) => void cache.set(keys[(size + at) % keys.length] as string, at))
process.stdout.write(JSON.stringify({ bytes, getNs, evictNs }))
