import { open } from 'althing'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { redisBusDriver, redisDriver } from 'bentocache/drivers/redis'
import type { CacheRushReport, CacheRushRequest, CacheRushTarget } from '../load/load.ts'

const loadMs = 100
const key = 'hot'

interface RushedCache {
  getOrLoad(load: () => Promise<string>): Promise<string>
  close(): Promise<void>
}

/** Asks a cache for one value, many times at once, at the moment when all other processes do. */
export async function runCacheRush(request: CacheRushRequest): Promise<CacheRushReport> {
  const { target, meeting, round, processes, calls } = request
  const althing = await open(meeting)
  const cache = await connect(target, round)
  let loads = 0
  const load = async (): Promise<string> => {
    loads++
    await new Promise((resolve) => setTimeout(resolve, loadMs))
    return 'value'
  }
  const stay = await althing.barriers.enter(`rush-${round}`, { parties: processes, waitTimeout: '1m' })
  const values = await Promise.all(Array.from({ length: calls }, () => cache.getOrLoad(load)))
  if (values.some((value) => value !== 'value')) throw new Error(`the cache gave ${values.join()}`)
  await stay.leave()
  await cache.close()
  await althing.close()
  return { loads }
}

async function connect(target: CacheRushTarget, round: string): Promise<RushedCache> {
  if (target.kind === 'althing') {
    const althing = await open(target.url)
    const cache = althing.caches.open<string>(round)
    return { getOrLoad: (load) => cache.getOrLoad(key, load), close: () => althing.close() }
  }
  const { host, port } = target
  const bento = new BentoCache({
    default: 'both',
    prefix: round,
    stores: {
      both: bentostore()
        .useL1Layer(memoryDriver())
        .useL2Layer(redisDriver({ connection: { host, port } }))
        .useBus(redisBusDriver({ connection: { host, port } })),
    },
  })
  return {
    getOrLoad: (factory) => bento.getOrSet({ key, ttl: '5m', factory }),
    close: () => bento.disconnectAll(),
  }
}
