import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import * as current from 'althing'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CacheOverview } from '../../../src/blocks/cache/cache-overview.ts'
import { plugin as cacheMetrics } from '../../../src/blocks/cache/server/cache-metrics.ts'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { deleteKey, putJson } from '../../../src/core/block/key-operations.ts'
import type { RangeRequest, Store } from '../../../src/core/contracts/store.ts'
import { postgresUnavailable, query } from '../../engines/servers/postgres-server.ts'
import { redisUnavailable } from '../../engines/servers/redis-server.ts'
import { importOfPrevious } from '../last-release.test-support.ts'
import { type MeteredServer, meteredPostgres, meteredRedis, workOf } from './metered-servers.ts'

const countOf = async (store: Store, prefix: string) =>
  (await store.range({ ...prefixRange(prefix), countOnly: true })).count

async function connect(url: string, release = current): Promise<Store> {
  const althing = await release.open(url, { timeout: '1m' })
  onTestFinished(() => althing.close())
  return althing.raw
}

async function fill(store: Store, prefix: string, count: number): Promise<void> {
  for (let from = 0; from < count; from += 50)
    await store.txn({
      then: Array.from({ length: 50 }, (_, i) => putJson(`${prefix}${from + i}`, 'x'.repeat(500))),
    })
}

async function expectFlatPages(server: MeteredServer): Promise<void> {
  const store = await connect(server.url)
  await fill(store, 'few/', 50)
  await fill(store, 'many/', 5_000)
  const write = putJson('other', 1)
  const older = (await store.txn({ then: [write] })).revision - 1
  const ways = {
    alone: (request: RangeRequest) => store.range(request),
    reading: (request: RangeRequest) => store.txn({ then: [{ op: 'range', ...request }] }),
    writing: (request: RangeRequest) => store.txn({ then: [write, { op: 'range', ...request }] }),
  }
  const pages = [{}, { order: 'descending' } as const].flatMap((each) =>
    [undefined, older].map((revision) => ({ ...each, revision, limit: 10, skipCount: true })),
  )
  for (const [way, read] of Object.entries(ways))
    for (const options of way === 'writing' ? pages : [...pages, { countOnly: true }, { limit: 10 }]) {
      const costOf = (prefix: string) => workOf(server, () => read({ ...prefixRange(prefix), ...options }))
      expect
        .soft(await costOf('many/'), `${way} ${JSON.stringify(options)}`)
        .toBeLessThan(2 * (await costOf('few/')) + 30)
    }
}

describe.skipIf(redisUnavailable() !== undefined)('on Redis', () => {
  let server: Awaited<ReturnType<typeof meteredRedis>>
  beforeAll(async () => void (server = await meteredRedis()))
  afterAll(() => server?.stop())

  test('a page costs the same in a large range', () => expectFlatPages(server))

  test('a quick list of caches reuses only a long scan, and the gauge none', async () => {
    await using althing = await current.open(server.url, { timeout: '1m' })
    const cache = althing.caches.open('n', { ttl: '10m', waitTimeout: '1m' })
    const overview = new CacheOverview(althing.raw, althing.world)
    let stored = 0
    const entriesAfter = async (length: number, quick: boolean) => {
      await Promise.all(Array.from({ length }, () => cache.set(`${stored++}`, 1)))
      return (await overview.list({ quick }))[0]?.entries ?? 0
    }
    expect(await entriesAfter(1, true)).toBe(1)
    expect(await entriesAfter(1_498, true)).toBe(1_499)
    for (let from = 0; from < 110_000; from += 5_000)
      await server.command('eval', `for i = 1, 5000 do redis.call('set', ${from} + i, 1) end`, '0')
    expect(await entriesAfter(1, true)).toBe(1_500)
    expect(await entriesAfter(1, true)).toBe(1_500)
    const scrape = { store: althing.raw, world: althing.world, timeoutMs: 60_000 }
    expect(await cacheMetrics.read(scrape)).toMatchObject([{ entries: 1_501 }])
    expect(await entriesAfter(1, false)).toBe(1_502)
    await overview.clear('n')
    expect(await entriesAfter(0, true)).toBe(0)
  })
})

describe.skipIf(postgresUnavailable() !== undefined)('on PostgreSQL', () => {
  let server: Awaited<ReturnType<typeof meteredPostgres>>
  beforeAll(async () => void (server = await meteredPostgres()))
  afterAll(() => server?.stop())

  test('a page costs the same in a large range', () => expectFlatPages(server))

  test('a kept count is exact while the previous release writes', async ({ skip }) => {
    const [store, old] = [
      await connect(server.url),
      await connect(server.url, await importOfPrevious({ skip })),
    ]
    await fill(old, 'k/', 700)
    let isWriting = true
    const write = async (writer: Store, own: string) => {
      for (let i = 10; i < 25; i++) {
        const { lease } = await writer.grantLease({ ttlMs: 60_000 })
        await writer.txn({
          then: [putJson(`k/${own}${i}`, 1, lease), putJson('k/0', i), putJson(`l${i}`, 1)],
        })
        await writer.txn({ then: [{ op: 'delete', ...prefixRange(`k/${i}`) }, deleteKey('k/none')] })
        if (i % 2 === 0) await writer.revokeLease(lease)
      }
    }
    const writing = Promise.all([write(old, 'a'), write(store, 'b')]).finally(() => (isWriting = false))
    const all = { op: 'range', ...prefixRange('k/'), keysOnly: true } as const
    for (let isLast = false; !isLast;) {
      isLast = !isWriting
      const [counted, listed] = (await store.txn({ then: [{ ...all, countOnly: true }, all] })).replies
      expect(counted).toMatchObject({ count: listed?.op === 'range' && listed.kvs.length })
    }
    await writing
    const kept = await server.admin.query(`select total::int from althing.key_counts where prefix = 'k/'`)
    expect(kept.rows).toEqual([{ total: await countOf(old, 'k/') }])
  })

  test('a count is taken again once its history is gone', async () => {
    const store = await connect(server.url)
    await fill(store, 'c/', 600)
    expect(await countOf(store, 'c/')).toBe(600)
    await store.compact((await store.txn({ then: [deleteKey('c/1')] })).revision)
    await server.admin.query(`delete from althing.history where key = 'c/1'`)
    expect(await countOf(store, 'c/')).toBe(599)
  })

  test.each(['all', 'insert, update'])(
    'a role that lacks %s on the kept counts still counts',
    async (lacking) => {
      const role = `lacks_${lacking.length}`
      await fill(await connect(server.url), `${role}/`, 600)
      await server.admin.query(`create role ${role} login; grant usage on schema althing to ${role};
      grant all on all tables in schema althing to ${role}; revoke ${lacking} on althing.key_counts from ${role}`)
      expect(await countOf(await connect(server.url.replace('postgres@', `${role}@`)), `${role}/`)).toBe(600)
    },
  )

  test('a stored dump with a kept count still opens', async () => {
    await server.admin.query('create database dumped')
    const url = server.url.replace(/postgres$/, 'dumped')
    const dump = readFileSync(
      new URL('../../compatibility/testdata/postgres-kept-counts.sql.gz', import.meta.url),
    )
    await query(url, gunzipSync(dump).toString())
    const store = await connect(url)
    await store.txn({ then: [deleteKey('k/1')] })
    expect(await countOf(store, 'k/')).toBe(599)
  })
})
