import * as engines from 'althing/engines'
import * as fc from 'fast-check'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { KeyRange, Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { isInRange, rangeEnd } from '../../src/core/model/key-space.ts'
import { PostgresCommands } from '../../src/engines/postgres/postgres-commands.ts'
import { RedisCommands } from '../../src/engines/redis/redis-commands.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { importOfPrevious } from './last-release.test-support.ts'

const real = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const after: World['timers']['after'] = (ms, ...rest) =>
  real.timers.after(ms === 1_000 ? 3_600_000 : ms, ...rest)
/** Its watches never poll, so they learn of a change only by a notice. */
const world: World = {
  ...real,
  timers: new Proxy(real.timers, {
    get: (timers, name) => (name === 'after' ? after : Reflect.get(timers, name)?.bind(timers)),
  }),
}

const put = async (store: Store, key: string, lease?: number) =>
  (await store.txn({ then: [{ op: 'put', key, value: Buffer.from('v'), lease }] })).revision

async function watching(store: Store, range: KeyRange) {
  const batches = store.watch(range)[Symbol.asyncIterator]()
  await batches.next()
  return { next: async () => (await batches.next()).value?.revision, stop: () => batches.return?.() }
}

const setUps = [
  {
    name: 'PostgreSQL',
    missing: postgresUnavailable(),
    commands: PostgresCommands.prototype,
    start: () => PostgresServer.start({ fsync: 'off' }),
    open: (of: typeof engines, url: string, schema: string) =>
      of.openPostgresStore(world, { url, schema, timeoutMs: 60_000 }),
  },
  {
    name: 'Redis',
    missing: redisUnavailable(),
    commands: RedisCommands.prototype,
    start: () => RedisServer.start({}),
    open: (of: typeof engines, url: string, prefix: string) =>
      of.openRedisStore(world, { url, prefix, timeoutMs: 60_000 }),
  },
]

for (const { name, missing, commands, start, open } of setUps)
  describe.skipIf(missing !== undefined)(`change notices on ${name}`, () => {
    let server: PostgresServer | RedisServer
    beforeAll(async () => {
      server = await start()
    })
    afterAll(() => server?.stop())

    async function connect(place: string, release = engines, url = server.url): Promise<Store> {
      const store = await open(release, url, place)
      onTestFinished(() => store.close())
      return store
    }

    test('a write causes no query in a client that does not watch its keys', async () => {
      const [writer, watcher] = [await connect('quiet'), await connect('quiet')]
      const watch = await watching(watcher, { key: 'a/user:', end: 'a/user;' })
      for (const key of ['a/user:1', 'a/user:2']) expect(await put(writer, key)).toBe(await watch.next())
      const readings = vi.spyOn(commands, 'history')
      onTestFinished(() => readings.mockRestore())
      for (let i = 0; i < 60; i++) await put(writer, `${['a/order:', 'b/'][i % 2]}${i}`)
      expect(await put(writer, 'a/user:3')).toBe(await watch.next())
      // A notice from the warm-up may still be on its way.
      expect(readings.mock.calls.length).toBeLessThanOrEqual(3)
    })

    test('a notice reaches a watch of any range that holds the key', async () => {
      const [writer, watcher] = [await connect('ranges'), await connect('ranges')]
      await watching(watcher, { key: 'keeps the subscription open' })
      const stem = fc.constantFrom('', '/a/b/', '/'.repeat(9), 'k'.repeat(255), '\xff'.repeat(300))
      const tail = fc.string({ unit: fc.constantFrom('/', '0', '\0', '\xff'), minLength: 1, maxLength: 3 })
      for (const [prefix, ...tails] of await fc.sample(fc.tuple(stem, tail, tail, tail), {
        numRuns: 20,
        seed: 1,
      })) {
        const [from, key, end] = tails.map((each) => prefix + each).sort() as [string, string, string]
        for (const range of [{ key }, { key: from, end }] as KeyRange[]) {
          if (!isInRange(key, range.key, rangeEnd(range))) continue
          const watch = await watching(watcher, range)
          for (let i = 0; i < 2; i++) expect(await put(writer, key)).toBe(await watch.next())
          await watch.stop()
        }
      }
    })

    if (name === 'Redis')
      test('a user who may use only the common channels hears and is heard', async () => {
        const admin = new Redis(server.url)
        await admin.call(
          'acl',
          'setuser',
          'exact',
          'on',
          '>p',
          '~*',
          '+@all',
          '&{acl}:changed',
          '&{acl}:broadcasts',
        )
        admin.disconnect()
        const clients = [
          await connect('acl'),
          await connect('acl', engines, server.url.replace('//', '//exact:p@')),
        ]
        for (const [i, client] of clients.entries()) {
          const [other, heard] = [clients[1 - i]!, [] as number[]]
          const watch = await watching(client, { key: 'a' })
          await client.broadcast!.listen((message) => heard.push(...message))
          expect(await put(other, 'a')).toBe(await watch.next())
          await other.broadcast!.send(Uint8Array.of(i), { to: client.broadcast!.address })
          await expect.poll(() => heard).toEqual([i])
        }
      })

    test('both branches of a transaction are announced', async () => {
      const [writer, watcher] = [await connect('branches'), await connect('branches')]
      const watch = await watching(watcher, { key: 'a' })
      for (let i = 0; i < 4; i++) {
        const { revision } = await writer.txn({
          compare: [{ target: 'modRevision', key: 'a', op: '=', value: 0 }],
          then: [{ op: 'put', key: 'a', value: Buffer.from('v') }],
          else: [{ op: 'delete', key: 'a' }],
        })
        expect(await watch.next()).toBe(revision)
      }
    })

    test('the expiry of a lease is announced', async () => {
      const [writer, watcher] = [await connect('expiry'), await connect('expiry')]
      const watch = await watching(watcher, { key: '', end: null })
      const revision = await put(writer, 'a', (await writer.grantLease({ ttlMs: 1_500 })).lease)
      expect([await watch.next(), await watch.next()]).toEqual([revision, revision + 1])
    })

    test("clients of the previous release and of this one hear of each other's writes", async ({ skip }) => {
      const clients = [
        await connect('mixed'),
        await connect('mixed', await importOfPrevious({ skip }, 'engines')),
      ]
      const watches = await Promise.all(clients.map((client) => watching(client, { key: 'a' })))
      if (server instanceof PostgresServer) await server.query('select mixed.sweep_leases(1)')
      for (const writer of [...clients, ...clients]) {
        const revision = await put(writer, 'a')
        for (const watch of watches) expect(await watch.next()).toBe(revision)
      }
    })
  })
