import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { checkNatsOptions } from '../../src/engines/nats/nats-options.ts'
import { openNatsLog } from '../../src/engines/nats/open-nats-log.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { importOfPrevious } from './last-release.test-support.ts'

/** Moves every stored time back by a day. The server cannot tell that from silence, a stall or a step of its clock. */
const dayPasses = `
redis.call('HINCRBY', KEYS[1], 'seen', -86400000)
for _, lease in ipairs(redis.call('HKEYS', KEYS[2])) do
  redis.call('ZINCRBY', KEYS[3], -86400000, lease)
  local record = redis.call('HGET', KEYS[2], lease)
  if #record > 16 then
    local ttl, epoch, extendedTo = struct.unpack('>ddd', record)
    redis.call('HSET', KEYS[2], lease, struct.pack('>ddd', ttl, epoch, extendedTo - 86400000))
  end
end`

async function start() {
  const server = await RedisServer.start()
  onTestFinished(() => server.stop())
  const keys = ['meta', 'leases', 'expiry'].map((name) => `{althing}:${name}`)
  const run = async <T>(work: (althing: Althing) => Promise<T>): Promise<T> => {
    await using althing = await open(server.url, { timeout: '1m' })
    return await work(althing)
  }
  return { server, run, passDay: () => server.command('eval', dayPasses, '3', ...keys) }
}

const grant = ({ raw }: Althing) => raw.grantLease({ ttlMs: 3_600_000 })
const count = async ({ raw }: Althing) => (await raw.leases()).length

describe.skipIf(redisUnavailable() !== undefined)('a lease on Redis', () => {
  test('outlasts one silence after each renewal, and ends at the second', async () => {
    const { run, passDay } = await start()
    const { lease } = await run(grant)
    const nextDay = () => passDay().then(() => run(count))
    expect([await nextDay(), await run(count)]).toEqual([1, 1])
    await run(({ raw }) => raw.keepLeaseAlive(lease))
    expect([await nextDay(), await nextDay()]).toEqual([1, 0])
  })

  test('outlasts every clock step that a running client sees', async () => {
    const { server, run, passDay } = await start()
    await run(async (althing) => {
      await grant(althing)
      for (let step = 0; step < 3; step++) {
        await passDay()
        await expect.poll(() => server.command('zcount', '{althing}:expiry', '0', `${Date.now()}`)).toBe(0)
      }
      expect(await count(althing)).toBe(1)
    })
  })

  test('lets no two holders act across stalls of the server', { tags: 'long' }, async () => {
    const { server, run } = await start()
    await run(async ({ locks, store }) => {
      const first = await locks.acquire('one', { ttl: '4s' })
      const tryLock = async (other: Althing) => {
        if ((await other.locks.tryAcquire('one')) === null) return false
        expect(first.isHeld).toBe(false)
        await expect(store.put('k', 1, { fence: first.fence })).rejects.toMatchObject({ code: 'stale-token' })
        return true
      }
      for (const stallMs of [1_000, 5_500, 5_500]) {
        await server.pause()
        await Promise.all([run(tryLock), sleep(stallMs).then(() => server.resume())])
      }
      await expect.poll(() => run(tryLock)).toBe(true)
    })
  })
})

describe.skipIf(natsUnavailable() !== undefined)('a lease on NATS', () => {
  async function natsUrl(members: 1 | 3): Promise<string> {
    const servers = await NatsServers.start({ members })
    onTestFinished(() => servers.stop())
    return `nats://${servers.addresses.join()}`
  }

  test('ends by the third short run, also for the previous release', { tags: 'long' }, async (context) => {
    const older = await importOfPrevious(context)
    const url = await natsUrl(1)
    for (let run = 0; run <= 3; run++) {
      if (run > 0) await sleep(13_000)
      await using althing = await open(url, { timeout: '1m' })
      if (run === 0) await althing.raw.grantLease({ ttlMs: 12_000 })
    }
    await using althing = await older.open(url, { timeout: '1m' })
    expect(await count(althing)).toBe(0)
  })

  test.for([1, 3] as const)(
    'is ended by a message that cannot overtake another (%i servers)',
    { tags: 'long' },
    async (members) => {
      const options = checkNatsOptions({ url: await natsUrl(members), timeoutMs: 60_000 })
      const { log } = await openNatsLog(createNodeWorld({ dataFolder: '.' }), options)
      onTestFinished(() => log.close())
      const data = new Uint8Array(1)
      const first = await log.append(data)
      const second = log.append(data)
      await expect(log.appendAfter(first, data)).rejects.toMatchObject({ code: 'conflict' })
      expect(await log.appendAfter(await second, data)).toBe(first + 2)
    },
  )
})
