import { Redis } from 'ioredis'
import { engineTable } from '../engines/engine-table.ts'
import { type CounterSide, note, sideOf } from './counters.ts'

/** Replaces a value that is still the expected one, or else returns the present one. */
const swap = `
local present = redis.call('get', KEYS[1]) or ''
if present ~= ARGV[1] then return present end
redis.call('set', KEYS[1], ARGV[2])
return false`

/** What one writes without actors: read, change in JavaScript, and write if nobody was faster. */
export async function startRedisCounters(): Promise<CounterSide> {
  const engine = await engineTable.redis.start()
  const redis = new Redis(engine.url, { enableAutoPipelining: true })
  const script = String(await redis.script('LOAD', swap))
  const call = async (id: string, method: string): Promise<number> => {
    let stored = (await redis.get(id)) ?? ''
    for (;;) {
      const { count } = stored === '' ? { count: 0 } : (JSON.parse(stored) as { count: number })
      if (method === 'get') return count
      const present = await redis.evalsha(script, 1, id, stored, JSON.stringify({ count: count + 1, note }))
      if (present === null) return count + 1
      stored = String(present)
    }
  }
  return sideOf(`compare-and-set by hand on ${engine.description}`, call, async () => {
    redis.disconnect()
    await engine.stop()
  })
}
