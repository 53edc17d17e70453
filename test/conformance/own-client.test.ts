import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { ownClientUrls } from '../../src/engines/open/own-client.ts'
import { open } from '../../src/index.ts'
import { examineServer } from '../../src/programs/diagnosis/examine-server.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { poolOn } from './sql/library-cases.ts'

const options = { timeout: '1m' } as const

async function expectSameStore(own: Parameters<typeof open>[0], url: string): Promise<void> {
  await using first = await open(own, options)
  await using second = await open(url, options)
  await first.caches.open('a').set('a', [url, new Date(1)])
  expect(await second.caches.open('a').get('a')).toEqual([url, new Date(1)])
}

test.skipIf(postgresUnavailable())('open() takes a pool, and leaves it open', async () => {
  const server = await PostgresServer.start()
  const pool = poolOn(server.url, 4)
  onTestFinished(() => pool.end().then(() => server.stop()))
  await expectSameStore(pool, server.url)
  await expectSameStore({ pool, schema: 'other' }, `${server.url}?schema=other`)
  await expect(open({ pool, ...{ shema: 'a' } })).rejects.toThrow('shema is not an option')
})

test.skipIf(redisUnavailable())('open() takes a Redis client, and leaves it open', async () => {
  const server = await RedisServer.start()
  const client = new Redis(server.url)
  onTestFinished(() => client.quit().then(() => server.stop()))
  await expectSameStore(client, server.url)
  await expectSameStore({ client, prefix: 'other' }, `${server.url}?prefix=other`)
  expect(await client.ping()).toBe('PONG')
})

test('open() refuses another object without showing it', async () => {
  await expect(open({ password: 'hunter2' } as never)).rejects.toThrow(
    'url is "an object", but must be a URL',
  )
})

test.skipIf(postgresUnavailable())(
  'transactions that fill a shared pool can still use the store',
  async () => {
    const server = await PostgresServer.start()
    const pool = poolOn(server.url, 4)
    onTestFinished(() => pool.end().then(() => server.stop()))
    await using althing = await open(pool, options)
    const menus = althing.caches.open('menus', { load: (id) => id, waitTimeout: '1m' })
    const mails = althing.queues.open('mails')
    mails.process(() => {})
    await (await mails.add(1)).result()
    const ids = Array.from({ length: 12 }, (_, i) => String(i))
    const transact = async (id: string) => {
      const client = await pool.connect()
      return await althing.store
        .put(id, 1)
        .then(() => menus.get(id))
        .finally(() => client.release())
    }
    expect(await Promise.all(ids.map(transact))).toEqual(ids)
    expect(menus.statistics.loadsAlone).toBe(0)
  },
)

test('the server behind a pool or client is reported as unchecked, and not looked up', async () => {
  await using althing = await open('memory:')
  for (const url of Object.values(ownClientUrls))
    expect(await examineServer(url, althing.world, async () => [])).toMatchObject([
      { isAdvisory: true, message: expect.stringContaining('could not check') },
    ])
})
