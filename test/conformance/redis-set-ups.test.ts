import { toldInfoOf } from '../../src/engines/redis/scripts/server-info.ts'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test } from 'vitest'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'
import type { PlainKeys } from '../../src/core/contracts/plain-keys.ts'
import { writeScript } from '../../src/engines/redis/scripts/plain.ts'
import { placeOf } from '../../src/engines/redis/place.ts'
import { plugin as checkRedis } from '../../src/engines/redis/redis-checks.ts'
import { createSessionStore } from '../../src/frameworks/sessions/session-store.ts'
import { type Althing, open } from '../../src/index.ts'
import { Migration } from '../../src/programs/migration/migration.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { type RedisServer, redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import {
  type RedisSetUp,
  startAlone,
  startBehindSentinel,
  startCluster,
  valkey,
} from '../engines/servers/redis-set-ups.ts'
import { waitFor } from '../levels/wait-for.ts'
import { importOfPrevious } from './last-release.test-support.ts'

const world = createNodeWorld({ dataFolder: '.', logger: { log: () => undefined } })
const long = { tags: 'long' }
const evicting = { 'maxmemory-policy': 'allkeys-lru' }
const keys = Array.from({ length: 60 }, (_, i) => `key ${i}*`)

async function started(starting: Promise<RedisSetUp>) {
  const setUp = await starting
  onTestFinished(async () => void (await setUp.stop()))
  return { ...setUp, server: setUp.primaries[0] as RedisServer }
}

async function opened(url: string, opener = open): Promise<Althing> {
  const althing = await opener(url, { world, timeout: '30s' })
  onTestFinished(() => althing.close())
  return althing
}

function sessionsOf(althing: Althing) {
  const store = createSessionStore({ althing })
  return {
    get: promisify(store.get.bind(store)),
    set: promisify<string, object, void>(store.set.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
    length: promisify(store.length.bind(store)),
  }
}

/** Only an invalidation can end its local entries within a test. */
function cacheOf(althing: Althing, name = 'pages') {
  return althing.caches.open(name, { maxStale: '1h', waitTimeout: '1m' })
}

async function expectSharedCache(a: Althing, b: Althing, name: string): Promise<void> {
  const [ours, theirs] = [a, b].map(({ caches }) => caches.open(name, { waitTimeout: '1m' })) as [
    ReturnType<typeof cacheOf>,
    ReturnType<typeof cacheOf>,
  ]
  const theyHave = (value: unknown) =>
    waitFor(async () =>
      expect(await Promise.all(keys.map((key) => theirs.get(key)))).toEqual(keys.map(() => value)),
    )
  await Promise.all(keys.map((key) => ours.getOrLoad(key, () => 1, { tags: ['t'] })))
  await theyHave(1)
  expect(await ours.invalidateTag('t')).toBe(keys.length)
  await theyHave(undefined)
  await Promise.all(keys.map((key) => ours.set(key, 2)))
  await theyHave(2)
  expect(await b.caches.overview.list()).toContainEqual(
    expect.objectContaining({ name, entries: keys.length }),
  )
  await ours.clear()
  await theyHave(undefined)
}

async function expectShared(a: Althing, b: Althing, name: string): Promise<void> {
  await expectSharedCache(a, b, name)
  const limits = [a, b].map(({ resilience }) =>
    resilience.limit(name, { calls: 6, every: '1h', shared: true, aloneShare: 0 }),
  )
  const allowed: unknown[] = []
  for (const limit of limits)
    await waitFor(async () => {
      const { waitMs } = await limit.take('ada')
      if (waitMs === 0) allowed.push(limit)
      expect(waitMs).toBeGreaterThan(60_000)
    })
  expect(allowed).toContain(limits[0])
  expect(allowed).not.toContain(limits[1])
  await sessionsOf(a).set(name, { user: 'ada' })
  expect(await sessionsOf(b).get(name)).toEqual({ user: 'ada' })
  await sessionsOf(b).destroy(name)
  await sessionsOf(a).set(name, { user: 'ada' })
  expect(await sessionsOf(a).get(name)).toBeUndefined()
  await b.bus.reply(name, () => 'pong')
  await waitFor(async () => expect(await a.bus.request(name, 'ping')).toBe('pong'))
}

async function expectFailover(starting: Promise<RedisSetUp>): Promise<void> {
  const { url, primaries, failOver } = await started(starting)
  const [a, b] = [await opened(url), await opened(url)]
  expect(() => a.locks).toThrow('use one server without replicas')
  await expectShared(a, b, 'before')
  const [ours, theirs] = [a.caches.open('kept'), b.caches.open('kept')]
  await Promise.all(keys.flatMap((key) => [ours.set(key, 1), sessionsOf(a).set(key, {})]))
  for (const key of keys) expect(await theirs.get(key)).toBe(1)
  if (primaries.length > 1)
    for (const node of primaries)
      for (const kind of ['c', 'live']) expect(await node.command('keys', `*:${kind}/*`)).not.toEqual([])
  const accepting: typeof open = (at, options) =>
    open(at as string, { ...options, accept: ['linearizable', 'lease-survives-failover', 'fencing'] })
  const [producer, worker] = [await opened(url, accepting), await opened(url, accepting)]
  worker.queues.open<number>('double').process(({ data }) => 2 * data)
  const queue = producer.queues.open<number>('double')
  expect(await (await queue.add(1)).result()).toBe(2)
  await failOver?.()
  await Promise.all(keys.map((key) => ours.set(key, 2)))
  for (const key of keys) await waitFor(async () => expect(await theirs.get(key)).toBe(2))
  expect(await (await queue.add(2)).result()).toBe(4)
  expect(await sessionsOf(b).length()).toBe(keys.length)
  await expectShared(a, b, 'after')
}

describe.skipIf(redisUnavailable() !== undefined)('Redis by its URL alone', () => {
  test.for([
    ['noeviction', 'appendonly yes'],
    ['volatile-lru', 'maxmemory-policy noeviction'],
    ['allkeys-lru', 'maxmemory-policy noeviction'],
  ] as const)(
    'with %s shares caches, limits, sessions and the bus, and locks ask for %s',
    async ([policy, setting]) => {
      const { url } = await started(startAlone({ 'maxmemory-policy': policy }))
      const [a, b] = [await opened(url), await opened(url)]
      await expectShared(a, b, 'pages')
      expect((await a.raw.range({ key: '/' })).revision).toBeLessThan(keys.length)
      expect(() => a.locks).toThrow(setting)
      expect(await checkRedis(url, world)).toContainEqual(
        expect.objectContaining({ advice: `set '${setting}'` }),
      )
    },
  )

  test('tells a waiting consumer why no message can arrive', async () => {
    const { url } = await started(startAlone({ 'maxmemory-policy': 'volatile-lru' }))
    const warnings: string[] = []
    const althing = await open(url, {
      timeout: '30s',
      accept: ['linearizable', 'lease-survives-failover', 'fencing'],
      logger: { log: (level, ...line) => void (level === 'warn' && warnings.push(JSON.stringify(line))) },
    })
    onTestFinished(() => althing.close())
    althing.topics.open('paid').consume('mail')
    await waitFor(() =>
      expect(warnings).toContainEqual(expect.stringMatching(/consumer is waiting.*paid.*noeviction/)),
    )
  })

  test('follows a failover by Sentinel, queues too', long, () => expectFailover(startBehindSentinel()))
  test('spreads over a Cluster, and outlives the node in the URL', long, () => expectFailover(startCluster()))
  test.skipIf(valkey === undefined)('does so on Valkey', long, () => expectFailover(startCluster(valkey)))

  test('invalidates a tag and its loads although their sets were evicted', async () => {
    const { url, server } = await started(startAlone(evicting))
    const [ours, theirs] = [cacheOf(await opened(url)), cacheOf(await opened(url))]
    await waitFor(async () =>
      expect(await server.command('pubsub', 'numsub', '{althing}:notices:0')).toContain(2),
    )
    await ours.set('home', 'old', { tags: ['site'] })
    expect(await theirs.get('home')).toBe('old')
    const loading = Promise.withResolvers<string>()
    const loaded = theirs.getOrLoad('about', () => loading.promise, { tags: ['site'] })
    await waitFor(() => expect(theirs.statistics.loads).toBe(1))
    expect(await server.command('del', '{althing}:t/pages/site', '{althing}:l/pages')).toBe(2)
    await ours.invalidateTag('site')
    loading.resolve('old')
    await loaded
    await waitFor(async () => expect(await theirs.get('home')).toBeUndefined())
    for (const key of ['home', 'about']) expect(await ours.getOrLoad(key, () => 'new')).toBe('new')
  })

  test('drops a local entry whose invalidation was never delivered', async () => {
    const { url, server } = await started(startAlone({ user: 'mute on >pw ~* &* +@all -publish' }))
    const ours = cacheOf(await opened(url.replace('//', '//mute:pw@')))
    await ours.set('home', 'old')
    const theirs = (await opened(url)).caches.open('pages', { maxStale: 200 })
    await waitFor(async () =>
      expect(await server.command('pubsub', 'numsub', '{althing}:notices:0')).toContain(2),
    )
    expect(await theirs.get('home')).toBe('old')
    await ours.set('home', 'new')
    await waitFor(async () => expect(await theirs.get('home')).toBe('new'))
  })

  test('gives racing clients exactly the tokens of a bucket, and takes back those of the last', async () => {
    const { url } = await started(startAlone())
    const clients = [await opened(url), await opened(url)].map(({ raw }) => raw.plainKeys)
    const request = { calls: 7, everyMs: 86_400_000, wanted: 2, unused: 0, state: 0 }
    const take = (i: number, more = {}) => (clients[i % 2] as PlainKeys).take('r/a', { ...request, ...more })
    const replies = await Promise.all(keys.map((_, i) => take(i)))
    expect(replies.reduce((sum, { taken }) => sum + taken, 0)).toBe(7)
    const { state, taken } = await take(0, { unused: 1, state: 1 })
    expect([taken, (await take(0, { unused: 1, state })).taken]).toEqual([0, 1])
  })

  test('applies a repeated batch of plain writes once, and refuses a late one', async () => {
    const { server } = await started(startAlone())
    const send = (batch: string) =>
      server.command(
        'eval',
        writeScript.text,
        '2',
        'head',
        'session',
        'channel',
        '0',
        batch,
        '0',
        'T',
        '',
        '',
      )
    expect(await send('1')).toEqual(await send('1'))
    expect(await send('2')).toEqual([[expect.any(Number), 2]])
    await expect(send('1')).rejects.toThrow('ALTHINGLATE')
  })

  test('reads plain keys in their stored format', async () => {
    const { url, server } = await started(startAlone())
    const samples = {
      'c/pages/home': 'mjpq0000,zzzzzzzzz, {"a":1}',
      'live/web/ypeBEsobvcr6wjGzmiPcTaeG7_gUfE5yuYB3ha_uSLs': '{"untilMs":9e12,"session":{"a":1}}',
    }
    for (const [key, text] of Object.entries(samples))
      await server.command('set', `{althing}:${key}`, `C\x19\0\0\0\0\0\0${text}`)
    await server.command('set', '{althing}:r/api/ada', '9000000000000000')
    const althing = await opened(url)
    expect([await cacheOf(althing).get('home'), await sessionsOf(althing).get('a')]).toEqual([
      { a: 1 },
      { a: 1 },
    ])
    const limit = althing.resilience.limit('api', { calls: 1, every: '1h', shared: true, aloneShare: 0 })
    expect((await limit.take('ada')).waitMs).toBeGreaterThan(0)
  })

  test('restarts the store when any part of it is evicted', async () => {
    const { url, server } = await started(startAlone(evicting))
    const { raw } = await opened(url)
    for (const part of placeOf('althing').keys.filter((key) => !key.endsWith('marks'))) {
      const { lease } = await raw.grantLease({ ttlMs: 60_000 })
      await raw.txn({ then: [{ op: 'put', key: 'k', value: new Uint8Array(1), lease }] })
      expect((await raw.range({ key: 'a', end: 'z' })).count).toBe(1)
      await server.command('del', part)
      expect(await raw.range({ key: 'a', end: 'z' }), part).toMatchObject({ count: 0, revision: 1 })
    }
  })

  test.for(['allkeys-random', 'volatile-lru'])('keeps caching while %s evicts', long, async (policy) => {
    const { url } = await started(startAlone({ 'maxmemory-policy': policy, maxmemory: '5mb' }))
    const pages = cacheOf(await opened(url))
    for (let i = 0; i < 1_500; i++) await pages.set(`${i}`, 'x'.repeat(20_000), { tags: ['site'] })
    await pages.invalidateTag('site')
    for (let i = 1_000; i < 1_500; i++) expect(await pages.get(`${i}`)).toBeUndefined()
  })

  test('on a full server, refuses a value, and still loads, invalidates and logs out', async () => {
    const { url, server } = await started(startAlone())
    const althing = await opened(url)
    const [pages, sessions] = [cacheOf(althing), sessionsOf(althing)]
    await Promise.all([pages.set('home', 1), sessions.set('a', {})])
    await server.command('config', 'set', 'maxmemory', '1')
    await expect(pages.set('other', 1)).rejects.toMatchObject({ code: 'no-space', outcome: 'none' })
    expect(await pages.delete('home')).toBe(true)
    expect(await pages.getOrLoad('home', () => 2)).toBe(2)
    await sessions.destroy('a')
    expect(await sessions.get('a')).toBeUndefined()
  })

  test('refuses a cache write under a lock that has ended', async () => {
    const althing = await opened((await started(startAlone(syncsAlways))).url)
    const [pages, lock] = [cacheOf(althing), await althing.locks.acquire('é')]
    await pages.set('home', 1, { fence: lock.fence })
    await lock.release()
    await expect(pages.set('home', 2, { fence: lock.fence })).rejects.toMatchObject({ code: 'stale-token' })
    await expect(pages.clear({ fence: lock.fence })).rejects.toMatchObject({ code: 'stale-token' })
    expect(await pages.get('home')).toBe(1)
  })

  test('bounds the history to a tenth of maxmemory, unless it is unlimited', async () => {
    const { url, server } = await started(startAlone({ maxmemory: '20mb' }))
    for (const [prefix, keepBytes, min, max] of [
      ['bounded', undefined, 15, 25],
      ['all', 0, 50, 50],
    ] as const) {
      const store = await openRedisStore(world, { url, prefix, keepBytes })
      onTestFinished(() => store.close())
      for (let i = 0; i < 50; i++)
        await store.txn({ then: [{ op: 'put', key: 'k', value: new Uint8Array(100_000) }] })
      expect((await store.range({ key: 'k', revision: 52 - min })).kvs[0]?.value).toHaveLength(100_000)
      expect(await server.command('hlen', `{${prefix}}:data`)).toBeLessThanOrEqual(max)
      if (keepBytes !== 0)
        await expect(store.range({ key: 'k', revision: 2 })).rejects.toMatchObject({ code: 'compacted' })
    }
  })

  test('keeps 3 MB of history where the server does not tell its limit', async () => {
    const { url, server } = await started(startAlone({ maxmemory: '30mb' }))
    await server.command('acl', 'setuser', 'app', 'on', '>secret', '~*', '&*', '+@all')
    const store = await openRedisStore(world, { url: url.replace('//', '//app:secret@') })
    onTestFinished(() => store.close())
    const info = String(await server.command('info')).replace(/^maxmemory:.*/m, '')
    // Scripts then use the fields that the client has stored.
    await server.command('acl', 'setuser', 'app', '-info')
    await server.command('hset', '{althing}:meta', 'toldInfo', toldInfoOf(info))
    for (let i = 0; i < 60; i++)
      await store.txn({ then: [{ op: 'put', key: 'k', value: new Uint8Array(100_000) }] })
    expect((await store.range({ key: 'k', revision: 40 })).kvs[0]?.value).toHaveLength(100_000)
    expect(await server.command('hlen', '{althing}:data')).toBeLessThanOrEqual(35)
  })

  test('keeps sessions through the switch to plain keys, and through a migration', async () => {
    const { url } = await started(startAlone())
    const before = await opened(`${url}?plainKeys=false`)
    for (const id of ['old', 'ended']) await sessionsOf(before).set(id, { id })
    expect((await opened(url)).raw.plainKeys).toBeUndefined()
    await opened(`${url}?plainKeys=true`)
    const [from, to] = [await opened(url), await opened(`${url}?prefix=next`)]
    expect(from.raw.plainKeys).toBeDefined()
    await sessionsOf(from).destroy('ended')
    for (const id of ['new', 'ended']) await sessionsOf(from).set(id, { id })
    await (await Migration.begin({ from: from.raw, to: to.raw, world })).cutOver()
    for (const { get } of [sessionsOf(from), sessionsOf(to)])
      expect([await get('old'), await get('new'), await get('ended')]).toEqual([
        { id: 'old' },
        { id: 'new' },
        undefined,
      ])
  })

  test('shares all with the previous release, on a store that it has made', long, async ({ skip }) => {
    const previous = await importOfPrevious({ skip })
    const { url } = await started(startAlone(syncsAlways))
    const [old, current] = [await opened(url, previous.open), await opened(url)]
    await expectShared(old, current, 'up')
    await expectShared(current, old, 'down')
  })
})
