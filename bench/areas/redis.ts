import { open } from 'althing'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { redisBusDriver, redisDriver } from 'bentocache/drivers/redis'
import { Redis } from 'ioredis'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import { RedisServer } from '../../test/engines/servers/redis-server.ts'
import type { Figure } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { type Rate, ratesInTurn, resultOfFigures } from './id-figures.ts'

type Call = (key: string) => Promise<unknown>

/** Keys are used in turn, and the first level holds 100, so every read misses it. */
const keys = 5_000
const value = { name: 'x'.repeat(89) }

/** Caches and shared limits beside bentocache and rate-limiter-flexible, on one Redis without persistence. */
export async function benchRedis(options: BenchOptions, print: (text: string) => void): Promise<AreaResult> {
  const server = await RedisServer.start({})
  const { redis, rates, sizes, close } = await connect(server.url)
  const figures: Figure[] = []
  try {
    for (const [name, [ours, peer, count]] of Object.entries(rates)) {
      for (const call of [ours, peer]) await callEachKey(call)
      const [our, their] = [inTurn(ours, count), inTurn(peer, count)]
      for (const callers of [64, 1]) {
        const found = await ratesInTurn(
          options.rounds,
          options.seconds * 250,
          rateOf(our, callers),
          rateOf(their, callers),
        )
        figures.push({
          name: `${name}, ${callers} at once`,
          unit: 'op/s',
          better: 'more',
          ...found,
          goal: { must: 1, aim: 1 },
        })
      }
    }
    for (const [name, [ours, peer]] of Object.entries(sizes))
      figures.push({
        name,
        unit: 'bytes',
        better: 'less',
        ours: [await bytesOf(redis, ours)],
        peer: [await bytesOf(redis, peer)],
      })
  } finally {
    await close()
    await server.stop()
  }
  const peer =
    'bentocache with two levels and its bus; rate-limiter-flexible; for the memory of entries, SET with PX'
  return resultOfFigures(options, figures, { ours: 'althing.caches and shared limits', peer }, print)
}

/** Fills both caches. Each call then reads the next key. */
export async function openCacheReads(url: string) {
  const { writes, reads, close } = await connect(url)
  for (const write of writes) await callEachKey(write)
  return {
    ours: inTurn(reads[0]),
    peer: inTurn(reads[1]),
    [Symbol.asyncDispose]: async () => void (await close()),
  }
}

async function connect(url: string) {
  const [althing, redis] = [await open(url), new Redis(url)]
  const connection = { host: redis.options.host, port: redis.options.port }
  const both = bentostore()
    .useL1Layer(memoryDriver({ maxItems: 100 }))
    .useL2Layer(redisDriver({ connection }))
    .useBus(redisBusDriver({ connection }))
  const bento = new BentoCache({ default: 'both', stores: { both }, ttl: '1h' })
  const cache = althing.caches.open('users', { ttl: '1h', memory: { maxEntries: 100 } })
  const limits = (name: string, calls: number): [Call, Call] => {
    const ours = althing.resilience.limit(name, { calls, every: '1d', shared: true, aloneShare: 0 })
    const peer = new RateLimiterRedis({
      storeClient: redis,
      keyPrefix: name,
      points: calls,
      duration: 86_400,
    })
    return [async (key) => must((await ours.take(key)).waitMs === 0), (key) => peer.consume(key)]
  }
  const entries = (of: unknown): [Call, Call] => [
    (key) => cache.set(key, of),
    (key) => redis.set(`users:${key}`, JSON.stringify(of), 'PX', 3_600_000),
  ]
  const writes: [Call, Call] = [(key) => cache.set(key, value), (key) => bento.set({ key, value })]
  const reads: [Call, Call] = [
    async (key) => must(await cache.get(key)),
    async (key) => must(await bento.get({ key })),
  ]
  const rates: Record<string, [ours: Call, peer: Call, keys?: number]> = {
    'cache writes': writes,
    'first-level misses': reads,
    'loads of new keys': [
      (key) => cache.getOrLoad(key, () => value),
      (key) => bento.getOrSet({ key, factory: () => value }),
      Infinity,
    ],
    'limits per key': limits('users', 1_000),
    'one busy limit': [...limits('all', 1_000_000_000), 1],
  }
  const sizes = {
    'entry of 10 bytes': entries('x'.repeat(8)),
    'entry of 100 bytes': entries(value),
    'entry of 1,000 bytes': entries('x'.repeat(998)),
    'limit of one key': limits('api', 100),
  }
  return {
    redis,
    writes,
    reads,
    rates,
    sizes,
    close: () => Promise.all([althing.close(), bento.disconnectAll(), redis.quit()]),
  }
}

function must(found: unknown): void {
  if (!found) throw new Error('a call was refused, or found nothing')
}

function inTurn(call: Call, count = keys): () => Promise<unknown> {
  let next = keys
  return () => call(`user-${next++ % count}`)
}

async function callEachKey(call: Call): Promise<void> {
  const next = inTurn(call)
  for (let done = 0; done < keys; done += 50) await Promise.all(Array.from({ length: 50 }, next))
}

function rateOf(call: () => Promise<unknown>, callers: number): Rate {
  return async (ms) => {
    const startMs = performance.now()
    let done = 0
    const caller = async (): Promise<void> => {
      for (; performance.now() - startMs < ms; done++) await call()
    }
    await Promise.all(Array.from({ length: callers }, caller))
    return (done * 1_000) / (performance.now() - startMs)
  }
}

/** What emptying the server frees, per key. */
async function bytesOf(redis: Redis, call: Call): Promise<number> {
  await redis.flushall('SYNC')
  await callEachKey(call)
  const replies = await redis.multi().info('memory').flushall('SYNC').info('memory').exec()
  const [full = 0, , empty = 0] = (replies ?? []).map(([, info]) =>
    Number(/used_memory:(\d+)/.exec(String(info))?.[1]),
  )
  return (full - empty) / keys
}
