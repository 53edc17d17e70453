// Runs the manual's examples on imitations of hosted services, with the settings of docs/engines/hosted.md.
import type * as Althing from 'althing'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { data } from '../documented-examples/data.ts'
import { start } from '../documented-examples/start.ts'
import { work } from '../documented-examples/work.ts'
import { startHostedRedis, startRedisWithoutInfoInScripts } from '../engines/servers/hosted-redis.ts'
import { redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'

const place = { url: '', options: {} }
vi.doMock('althing', async (importOriginal) => {
  const real = await importOriginal<typeof Althing>()
  const redirected = (_: string, options = {}) => real.open(place.url, { ...options, ...place.options })
  return { ...real, open: redirected }
})
// The next file shares this worker.
afterAll(() => vi.doUnmock('althing'))

const printed: Readonly<Record<string, readonly unknown[][]>> = { ...start, ...data, ...work }
const examples = ['lock', 'queue']
const moreExamples =
  'actors bus cache config cron discovery election ids semaphore store topics workflow'.split(' ')
const accept = ['linearizable', 'durable', 'lease-survives-failover', 'fencing']

type Hosted = Awaited<ReturnType<typeof startHostedRedis>>

async function runOn(hosted: Hosted, service: string, options: object, name: string): Promise<void> {
  Object.assign(place, { url: `${hosted.url}?prefix=${name}`, options })
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  onTestFinished(() => log.mockRestore())
  await import(/* @vite-ignore */ `../../docs/examples/${name}.ts?on=${service}`)
  expect(log.mock.calls).toEqual(printed[name])
  expect(await hosted.server.command('exists', `{${name}}:meta`)).toBe(1)
}

describe.skipIf(redisUnavailable() !== undefined).each([
  ['ElastiCache', { accept }, 'memory'],
  ['MemoryDB', {}, 'quorum-disk'],
] as const)('%s', (service, options, durability) => {
  let hosted: Hosted
  beforeAll(async () => void (hosted = await startHostedRedis(service, 'noeviction')))
  afterAll(() => hosted.stop())

  const runExample = (name: string) => runOn(hosted, service, options, name)
  test.for(examples)('runs the example %s', runExample)
  test.for(moreExamples)('runs the example %s', { tags: 'long' }, runExample)

  test('is recognised by its own report, and not asked for settings that it lacks', async () => {
    await using althing = await open(hosted.url)
    const { capabilities } = althing.raw
    expect([capabilities.durability, capabilities.remedy]).toEqual([
      durability,
      service === 'MemoryDB' ? undefined : 'use MemoryDB',
    ])
  })

  test('opens no store without lists, which MemoryDB Multi-Region lacks', async () => {
    await hosted.server.command('acl', 'setuser', 'regional', 'on', '>secret', '~*', '&*', '+@all', '-rpush')
    const url = `${hosted.url.replace(/\/\/[^@]*@/, '//regional:secret@')}?prefix=regional`
    await expect(open(url)).rejects.toMatchObject({ code: 'permission-denied' })
    expect(await hosted.server.command('exists', '{regional}:meta')).toBe(0)
  })

  test('refuses locks while it may evict keys', { tags: 'long' }, async () => {
    const evicting = await startHostedRedis(service, 'volatile-lru')
    onTestFinished(evicting.stop)
    await using althing = await open(evicting.url)
    expect(() => althing.locks).toThrow('noeviction')
  })

  test('continues after FLUSHALL, unless it promised not to', async () => {
    await using althing = await open(hosted.url)
    await hosted.server.command('flushall')
    const code = await althing.store.get('a').catch((error: Althing.AlthingError) => error.code)
    expect(code).toBe(service === 'MemoryDB' ? 'corrupt' : undefined)
  })
})

describe.skipIf(redisUnavailable() !== undefined)('a server that refuses INFO in scripts', () => {
  let hosted: Hosted
  beforeAll(async () => void (hosted = await startRedisWithoutInfoInScripts(syncsAlways)))
  afterAll(() => hosted.stop())

  const runExample = (name: string) => runOn(hosted, 'Enterprise', { accept }, name)
  test.for(examples)('runs the example %s', runExample)
  test.for(moreExamples)('runs the example %s', { tags: 'long' }, runExample)

  test('gets no locks without accept, although it syncs every write', async () => {
    await using althing = await open(hosted.url)
    expect(() => althing.locks).toThrow('allows INFO in scripts')
  })

  test('serves a cache, also after FLUSHALL', async () => {
    await using althing = await open(hosted.url)
    await hosted.server.command('flushall')
    await althing.raw.txn({ then: [{ op: 'put', key: 'a', value: Buffer.from('1') }] })
    const cache = althing.caches.open('prices')
    await cache.set('lamp', 30)
    expect(await cache.get('lamp')).toBe(30)
    await cache.clear()
    expect([await cache.get('lamp'), await althing.store.get('a')]).toMatchObject([undefined, { value: 1 }])
  })

  test('lets fencing tokens skip ahead after a restart', async () => {
    await using althing = await open(`${hosted.url}?prefix=restart`, { accept } as Althing.OpenOptions)
    const token = async () => {
      await using lock = await althing.locks.acquire('a')
      return lock.token
    }
    const before = await token()
    await hosted.server.kill()
    await hosted.server.restart()
    await expect.poll(token).toBeGreaterThan(before + 1e6)
  })
})
