import { Redis } from 'ioredis'
import { engineTable } from '../engines/engine-table.ts'
import { type CounterSide, note, sideOf } from './counters.ts'

const add = `
redis.call('hset', KEYS[1], 'note', ARGV[1])
return redis.call('hincrby', KEYS[1], 'count', 1)`

/** One atomic script per update: a single pipelined round trip, with no retries under contention. */
export async function startRedisCounters(): Promise<CounterSide> {
  const engine = await engineTable.redis.start()
  const redis = new Redis(engine.url, { enableAutoPipelining: true })
  const script = String(await redis.script('LOAD', add))
  const call = async (id: string, method: string): Promise<number> =>
    Number(await (method === 'get' ? redis.hget(id, 'count') : redis.evalsha(script, 1, id, note)))
  return sideOf(`one Lua script on ${engine.description}`, call, async () => {
    redis.disconnect()
    await engine.stop()
  })
}
