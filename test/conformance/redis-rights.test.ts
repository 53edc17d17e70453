import { Cluster } from 'ioredis'
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { RedisClient } from '../../src/engines/redis/library.ts'
import type { RedisStoreOptions } from '../../src/engines/redis/open-redis-store.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import { eventually } from '../engines/servers/server-process.ts'
import { waitTimeoutMs } from '../levels/level.ts'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

/** The commands in `docs/engines/redis.md` that make a user, and allow it what a cluster asks for. */
function documented(): readonly [alone: readonly string[], inCluster: readonly string[]] {
  const page = readFileSync(new URL('../../docs/engines/redis.md', import.meta.url), 'utf8')
  const [alone, inCluster] = [...page.matchAll(/^ACL SETUSER (.*)$/gm)].map(([, line = '']) =>
    line.split(' '),
  )
  return [alone ?? [], inCluster ?? []]
}

/** Everything that a store does. */
async function useStore(options: RedisStoreOptions): Promise<void> {
  const store = await openRedisStore(world, { ...options, timeoutMs: 20_000 })
  try {
    const watch = store.watch({ key: 'a', end: 'c' })[Symbol.asyncIterator]()
    await watch.next()
    const { lease } = await store.grantLease({ ttlMs: 60_000 })
    const put = { op: 'put', key: 'b', value: new Uint8Array(1), lease } as const
    const { revision } = await store.txn({ then: [put] })
    expect((await watch.next()).value).toMatchObject({ kind: 'events', revision })
    await watch.return?.()
    expect((await store.keepLeaseAlive(lease)).lease).toBe(lease)
    expect((await store.leases()).map(({ keys }) => keys)).toEqual([['b']])
    await store.revokeLease(lease)
    expect((await store.range({ key: '', end: null })).count).toBe(0)
    expect((await store.range({ key: '', end: null, revision })).count).toBe(1)
    await store.compact(revision + 1)
  } finally {
    await store.close()
  }
}

describe.skipIf(redisUnavailable() !== undefined)('a user of Redis with rights of its own', () => {
  test('needs no more than is documented', async () => {
    const server = await RedisServer.start()
    const [alone] = documented()
    await server.command('acl', 'setuser', ...alone)
    await useStore({ url: server.url.replace('//', '//app:secret@') })
    await server.stop()
  })

  test('needs to find the nodes of a cluster, and is told so', async () => {
    const announced = { 'cluster-enabled': 'yes', 'cluster-announce-ip': '127.0.0.1' }
    const server = await RedisServer.start({ ...syncsAlways, ...announced })
    await server.command('cluster', 'addslotsrange', '0', '16383')
    await eventually('the cluster is up', waitTimeoutMs, async () => {
      expect(String(await server.command('cluster', 'info'))).toContain('cluster_state:ok')
    })
    const [host, port] = server.address.split(':') as [string, string]
    const redisOptions = { username: 'app', password: 'secret' }
    const cluster = new Cluster([{ host, port: Number(port) }], { redisOptions, lazyConnect: true })
    const client = cluster as unknown as RedisClient
    const [alone, inCluster] = documented()
    try {
      await server.command('acl', 'setuser', ...alone)
      await expect(openRedisStore(world, { client })).rejects.toMatchObject({
        code: 'permission-denied',
        outcome: 'none',
        message: expect.stringContaining('cluster|slots') as string,
      })
      await server.command('acl', 'setuser', ...inCluster)
      await useStore({ client })
    } finally {
      cluster.disconnect()
      await server.stop()
    }
  })

  test('that loses a right in use is told so, and that something may have been done', async () => {
    const server = await RedisServer.start()
    const [alone] = documented()
    await server.command('acl', 'setuser', ...alone)
    const store = await openRedisStore(world, { url: server.url.replace('//', '//app:secret@') })
    await server.command('acl', 'setuser', 'app', '-zadd')
    const put = { op: 'put', key: 'b', value: new Uint8Array(1) } as const
    await expect(store.txn({ then: [put] })).rejects.toMatchObject({
      code: 'permission-denied',
      outcome: 'unknown',
    })
    await store.close()
    await server.stop()
  })
})
