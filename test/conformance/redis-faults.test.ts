import { describe, expect, onTestFinished, test } from 'vitest'
import { untilRoom } from '../../src/core/block/insist.ts'
import { QueueService } from '../../src/blocks/queues/queue-service.ts'
import { concurrentRun } from '../../src/testing/conformance/concurrent-run.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { expectToEnd, Writer } from '../engines/fault-traffic.ts'
import { testServerInTrouble, wait } from '../engines/server-in-trouble.ts'
import { RedisServer, redisUnavailable, urlAt } from '../engines/servers/redis-server.ts'
import { slack } from '../engines/slack.ts'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

describe.skipIf(redisUnavailable() !== undefined)('a real Redis that syncs every write, in trouble', () => {
  const scene = testServerInTrouble({
    start: () => RedisServer.start(),
    open: (address, options) => openRedisStore(world, { url: urlAt(address), ...options }),
    wireBytesPerByte: 1,
  })

  test('calls of several clients are linearizable through kill -9', async () => {
    const { server, store } = scene
    const stores = [store, await openRedisStore(world, { url: server.url, timeoutMs: 10_000 })]
    const { verdict } = await concurrentRun({
      stores,
      world,
      seed: 5,
      clients: 8,
      during: async () => {
        for (let round = 0; round < 3; round++) {
          await wait(100)
          await server.kill()
          await server.restart()
        }
      },
    })
    expect(verdict).toBe('ok')
    await stores[1]?.close()
  })

  test('connections that the server ends cost nothing but time', async () => {
    const { server, writer } = scene
    for (let round = 0; round < 5; round++) {
      await server.command('client', 'kill', 'type', 'normal')
      await server.command('client', 'kill', 'type', 'pubsub')
      await writer.progress(5)
    }
    await scene.expectTruth()
    expect(writer.unknown).toEqual([])
  })

  test('a lease does not end early because the server was away, or stood still, for longer than its time', async () => {
    const { server, store } = scene
    const { lease, ttlMs } = await store.grantLease({ ttlMs: 4_000 * slack })
    await server.kill()
    await wait(ttlMs)
    await server.restart()
    expect(await store.keepLeaseAlive(lease, { timeoutMs: ttlMs })).toEqual({ lease, ttlMs })
    await server.pause()
    // Longer than a client of it is ever silent: the server knows that time was lost.
    await wait(Math.max(ttlMs, 6_500))
    server.resume()
    expect(await store.keepLeaseAlive(lease, { timeoutMs: ttlMs })).toEqual({ lease, ttlMs })
    await expectToEnd(store, lease)
  })

  test('while its memory is full it refuses what grows and lets in what does not, and takes all again when there is room', async () => {
    const { server, store, prefix } = scene
    const { lease, ttlMs } = await store.grantLease({ ttlMs: 60_000 })
    const key = `${prefix}room`
    await store.txn({ then: [{ op: 'put', key, value: new Uint8Array(10) }] })
    await scene.writer.stop()
    await server.command('config', 'set', 'maxmemory', '1mb')
    try {
      const put = store.txn({ then: [{ op: 'put', key, value: new Uint8Array(10) }] })
      await expect(put).rejects.toMatchObject({ code: 'no-space', outcome: 'none' })
      expect(await store.keepLeaseAlive(lease)).toEqual({ lease, ttlMs })
      expect((await store.range({ key })).count).toBe(1)
      const deleted = await store.txn({ then: [{ op: 'delete', key }] })
      expect(deleted.replies).toEqual([{ op: 'delete', deleted: 1 }])
      // Nothing to delete: nothing to keep of it either.
      expect((await store.txn({ then: [{ op: 'delete', key }] })).replies).toEqual([
        { op: 'delete', deleted: 0 },
      ])
      await store.compact(deleted.revision)
      await store.revokeLease(lease)
      await scene.follower.reaches(1)
    } finally {
      await server.command('config', 'set', 'maxmemory', '0')
    }
    scene.writer = new Writer(store, `${prefix}after/`)
    await scene.writer.progress(5)
  })
})

test.skipIf(redisUnavailable() !== undefined)(
  'a worker empties a queue that has filled Redis, and the room is usable again',
  async () => {
    const server = await RedisServer.start()
    onTestFinished(() => server.stop())
    const store = await openRedisStore(world, { url: server.url })
    onTestFinished(() => store.close())
    await using queues = new QueueService({ store, world })
    const queue = queues.open<string>('mails')
    const add = () => queue.add('x'.repeat(100_000))
    for (let i = 0; i < 50; i++) await add()
    const used = Number(/used_memory:(\d+)/.exec(String(await server.command('info', 'memory')))?.[1])
    await server.command('config', 'set', 'maxmemory', String(used - 1_000_000))
    await expect(add()).rejects.toMatchObject({ code: 'no-space' })
    const signal = AbortSignal.timeout(30_000)
    let runs = 0
    queue.process(() => void runs++)
    await queue.drained({ signal })
    expect(runs).toBe(50)
    await untilRoom(world, signal, add)
  },
)
