import { Redis } from 'ioredis'

/** Replaces a value that is still the expected one, or else returns the current one. */
const compareAndSet = `
local current = redis.call('get', KEYS[1]) or '[]'
if current ~= ARGV[1] then return current end
redis.call('set', KEYS[1], ARGV[2])
return false`

/** Lists on Redis, with compare-and-set for updates and client-side caching for reads. */
export class RedisCache {
  readonly #redis: Redis
  readonly #invalidations: Redis
  /** A promise marks a read in flight. An invalidation removes it, so that its stale reply is not cached. */
  readonly #local = new Map<string, number[] | Promise<number[]>>()
  #script = ''

  private constructor(url: string) {
    this.#redis = new Redis(url, { protocol: 2 })
    this.#invalidations = this.#redis.duplicate()
    // The message is an array of keys, which ioredis joins with commas.
    this.#invalidations.on('message', (_: string, keys: string) => {
      for (const key of keys.split(',')) this.#local.delete(key)
    })
  }

  static async open(url: string): Promise<RedisCache> {
    const cache = new RedisCache(url)
    const id = await cache.#invalidations.client('ID')
    await cache.#invalidations.subscribe('__redis__:invalidate')
    await cache.#redis.call('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id)
    cache.#script = String(await cache.#redis.script('LOAD', compareAndSet))
    return cache
  }

  get(key: string): number[] | Promise<number[]> {
    const cached = this.#local.get(key)
    if (cached !== undefined) return cached
    const reading: Promise<number[]> = this.#redis.get(key).then((text) => {
      const items = JSON.parse(text ?? '[]') as number[]
      if (this.#local.get(key) === reading) this.#local.set(key, items)
      return items
    })
    this.#local.set(key, reading)
    return reading
  }

  /** Retries until no other update intervenes. Resolves with the list that it wrote. */
  async append(key: string, item: number): Promise<number[]> {
    let before = await this.get(key)
    for (;;) {
      const items = [...before, item]
      const current = await this.#redis.evalsha(
        this.#script,
        1,
        key,
        JSON.stringify(before),
        JSON.stringify(items),
      )
      this.#local.delete(key)
      if (current === null) return items
      before = JSON.parse(current as string) as number[]
    }
  }

  close(): void {
    this.#redis.disconnect()
    this.#invalidations.disconnect()
  }
}
