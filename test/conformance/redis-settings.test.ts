import { Redis } from 'ioredis'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { plugin as checkServer } from '../../src/engines/redis/redis-checks.ts'
import type { RedisClient } from '../../src/engines/redis/library.ts'
import type { RedisStoreOptions } from '../../src/engines/redis/options.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { warnedWorld } from '../engines/warned-world.ts'

describe.skipIf(redisUnavailable() !== undefined)("an application's Redis", () => {
  let server: RedisServer
  beforeEach(async () => {
    server = await RedisServer.start({})
  })
  afterEach(() => server.stop())

  const configOf = (keyPrefix: string) => ({
    host: '127.0.0.1',
    port: Number(new URL(server.url).port),
    keyPrefix,
  })

  /** Counts how often this store has been opened. */
  async function visit(options: RedisStoreOptions) {
    const { world, warnings } = warnedWorld()
    const store = await openRedisStore(world, options)
    const { revision } = await store.txn({ then: [{ op: 'put', key: 'a', value: new Uint8Array() }] })
    await store.close()
    return [revision - 1, warnings()]
  }

  test.each([
    ['staging:', 'staging:althing'],
    ['{staging}:', 'staging:althing-5a394124f65f'],
  ])('keyPrefix %s selects the store %s', async (keyPrefix, prefix) => {
    const client = new Redis({ ...configOf(keyPrefix), lazyConnect: true }) as unknown as RedisClient
    expect(await visit({ config: configOf('production:') })).toEqual([1, ''])
    const split = expect.stringContaining("with clients of 'production:althing'")
    expect(await visit({ config: configOf(keyPrefix) })).toEqual([1, split])
    expect(await visit({ client })).toEqual([2, split])
    expect(await visit({ client, prefix })).toEqual([3, ''])
    expect(await visit({ url: `${server.url}?prefix=${prefix}` })).toEqual([4, ''])
    await expect(visit({ url: server.url })).rejects.toThrow('Add ?prefix=production:althing')
    expect(await visit({ url: `${server.url}?prefix=althing` })).toEqual([1, ''])
    expect(await visit({ url: server.url })).toEqual([2, split])
    expect(await visit({ client })).toEqual([5, expect.stringContaining('has several Althing stores')])
  })

  const doctor = async (url: string) =>
    (await checkServer(url, warnedWorld().world, true)).filter(({ message }) =>
      message.includes('Althing stores'),
    )

  test.each(['', 'worker:'])(
    "a running client and a later one with keyPrefix '%s' are both warned",
    async (keyPrefix) => {
      const { world, warnings } = warnedWorld()
      // Upkeep comes every 30 seconds. Only the timeouts of calls keep their length.
      const timers: World['timers'] = {
        after: (ms, run, isAwaited) =>
          world.timers.after(isAwaited === true || ms > 45_000 ? ms : ms / 200, run, isAwaited),
        immediate: (run) => world.timers.immediate(run),
      }
      const web = await openRedisStore({ ...world, timers }, { config: configOf('web:'), timeoutMs: 600_000 })
      try {
        expect(warnings()).toBe('')
        await visit({ url: server.url, prefix: `${keyPrefix}althing` })
        expect(await visit({ config: configOf(keyPrefix) })).toEqual([
          2,
          expect.stringContaining("with clients of 'web:althing'"),
        ])
        await expect.poll(warnings).toContain(`with clients of '${keyPrefix}althing'`)
      } finally {
        await web.close()
      }
      const url = `${server.url}?prefix=web:althing`
      expect(await doctor(url)).toMatchObject([{ severity: 'warning', isAdvisory: true }])
      await visit({ config: configOf('web:'), prefix: 'web:althing' })
      expect(await doctor(url)).toMatchObject([{ severity: 'ok' }])
      expect(await visit({ config: configOf(keyPrefix) })).toEqual([3, ''])
    },
  )

  test('clients that start together do not miss each other', async () => {
    const visits = await Promise.all(['a:', 'b:'].map((each) => visit({ config: configOf(each) })))
    expect(visits).toContainEqual([1, expect.stringContaining('has two Althing stores')])
  })

  test('doctor finds a store whose clients do not register, and nobody names a deleted one', async () => {
    await visit({ config: configOf('gone:') })
    await server.command('del', '{gone:althing}:meta')
    expect([await visit({ url: server.url }), await doctor(server.url)]).toEqual([[1, ''], []])
    await visit({ url: server.url, prefix: 'shop:althing' })
    expect(await doctor(server.url)).toMatchObject([
      { severity: 'warning', message: expect.stringContaining("'shop:althing'") },
    ])
  })

  test("a client follows its URL's prefix, keeps a store that it had, and is refused where there are two", async () => {
    const clientOf = (prefix: string) =>
      new Redis(`${server.url}?prefix=${prefix}`, { lazyConnect: true }) as unknown as RedisClient
    expect(await visit({ client: clientOf('shop') })).toEqual([1, ''])
    expect(await visit({ url: `${server.url}?prefix=shop` })).toEqual([2, ''])
    await visit({ url: server.url })
    await expect(visit({ client: clientOf('shop') })).rejects.toMatchObject({ code: 'conflict' })
    expect(await visit({ client: clientOf('other') })).toEqual([2, expect.stringContaining('stays in use')])
  })

  test('a client that has selected another database begins no store', async () => {
    const own = new Redis(server.url)
    onTestFinished(() => own.disconnect())
    const client = own as unknown as RedisClient
    await own.select(3)
    await expect(visit({ client })).rejects.toThrow('SELECT 3')
    await visit({ url: server.url })
    expect(await visit({ client })).toEqual([2, expect.stringContaining('SELECT 3')])
    await visit({ url: `${server.url}/3` })
    await expect(visit({ client })).rejects.toThrow('SELECT 3')
  })

  /** Older stores do not record that no client has a `keyPrefix`. */
  async function beginUnmarked(prefix?: string): Promise<void> {
    await visit({ url: server.url, prefix })
    await server.command('hdel', '{althing}:meta', 'keyPrefix')
  }

  test('a keyPrefix does not share a default store that began without one', async () => {
    await visit({ url: server.url })
    const config = configOf('staging:')
    await expect(visit({ config })).rejects.toThrow('clients without a keyPrefix')
    expect((await visit({ config, prefix: 'althing' }))[0]).toBe(2)
    await server.command('hset', '{althing}:meta', 'keyPrefix', 'staging:')
    expect((await visit({ config }))[0]).toBe(3)
    await server.command('hset', '{althing}:meta', 'keyPrefix', '')
    await expect(visit({ config })).rejects.toMatchObject({ code: 'conflict' })
  })

  test('a keyPrefix goes on sharing a default store that was lost under a running client', async () => {
    await beginUnmarked()
    await using running = await open(server.url, { world: warnedWorld().world })
    await server.command('flushall')
    await running.store.get('a')
    expect((await visit({ config: configOf('production:') }))[1]).toContain('keyPrefix is ignored')
  })

  test('two values of keyPrefix never share the default store by accident', async () => {
    await beginUnmarked()
    await visit({ config: configOf('production:') })
    await expect(visit({ config: configOf('staging:') })).rejects.toThrow("keyPrefix 'production:'")
    expect((await visit({ config: configOf('production:') }))[0]).toBe(3)
  })

  test('the databases of a server do not share the bus', async () => {
    await using production = await open(server.url)
    await using staging = await open(`${server.url}/1`)
    const heard: unknown[] = []
    await staging.bus.subscribe('orders', (message) => void heard.push(message.data, 'scope' in message))
    await production.bus.publish('orders', 'real')
    await staging.bus.publish('orders', 'test')
    for (const scope of ['0', '1']) {
      const header = `{"atMs":1,"subject":"orders","id":"a.${scope}","scope":"${scope}"}`
      await server.command('publish', '{althing}:broadcasts', `\0${header}\n"stored in ${scope}"`)
    }
    await expect.poll(() => heard).toEqual(['test', false, 'stored in 1', false])
  })

  test.each([undefined, 'shop'])('data stored without keyPrefix is found, with prefix %s', async (prefix) => {
    await beginUnmarked(prefix)
    expect(await visit({ config: configOf('staging:'), prefix })).toEqual([
      2,
      expect.stringContaining('keyPrefix is ignored'),
    ])
  })

  test.each([
    ['~{althing}:*', '&*'],
    ['~*', '&{althing}:*'],
  ])('a user with %s %s keeps the default store', async (keys, channels) => {
    await server.command('acl', 'setuser', 'app', 'on', '>secret', keys, channels, '+@all')
    const config = { ...configOf('staging:'), username: 'app', password: 'secret' }
    expect(await visit({ config })).toEqual([1, expect.stringContaining('may not use')])
  })

  test.each([
    [false, 100],
    [true, 150],
  ])(
    'at maxmemory, a limit with failOpen %s admits %i calls, warns and recovers',
    async (failOpen, expected) => {
      const { world, warnings } = warnedWorld()
      await using althing = await open(server.url, { world })
      const limit = althing.resilience.limit('api', { calls: 100, every: '1d', shared: true, failOpen })
      await server.command('config', 'set', 'maxmemory', '1')
      let admitted = 0
      for (let i = 0; i < 150; i++) if ((await limit.take('ada')).waitMs === 0) admitted += 1
      expect(admitted).toBe(expected)
      await expect.poll(() => limit.take('ada').then(warnings)).toMatch(/shared rate limit.*maxmemory/)
      await server.command('config', 'set', 'maxmemory', '0')
      // Another process finds the limit spent only if this one counts in the store again.
      await using other = await open(server.url, { world })
      const seen = other.resilience.limit('api', { calls: 100, every: '1d', shared: true, failOpen })
      let clients = 0
      const spendAndAsk = async () => {
        const client = `client-${clients++}`
        await Promise.all(Array.from({ length: 100 }, () => limit.take(client)))
        return (await seen.take(client)).waitMs
      }
      await expect.poll(spendAndAsk).toBeGreaterThan(0)
    },
  )

  test('at maxclients, calls name the setting and work again afterwards', async () => {
    await using althing = await open(server.url, { world: warnedWorld().world })
    const admin = new Redis(server.url)
    try {
      await admin.config('SET', 'maxclients', '1')
      await admin.client('KILL', 'TYPE', 'NORMAL')
      await expect
        .poll(() => althing.raw.range({ key: 'a' }, { timeoutMs: 500 }).catch(String))
        .toContain('maxclients')
      await admin.config('SET', 'maxclients', '100')
    } finally {
      admin.disconnect()
    }
    expect(await althing.raw.range({ key: 'a' })).toMatchObject({ count: 0 })
  })
})
