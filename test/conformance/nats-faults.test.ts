import { jetstreamManager } from '@nats-io/jetstream'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { NatsStore } from '../../src/engines/nats/open-nats-store.ts'
import { concurrentRun } from '../../src/testing/conformance/concurrent-run.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { expectToEnd, expectTruth, Follower, Writer } from '../engines/fault-traffic.ts'
import { oneOf, testServerInTrouble, wait } from '../engines/server-in-trouble.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { slack } from '../engines/slack.ts'
import { openNatsStore } from '../../src/blocks/open-outside-stores.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

describe.skipIf(natsUnavailable() !== undefined)('a real NATS server, in trouble', () => {
  const scene = testServerInTrouble({
    start: async () => oneOf(await NatsServers.start({ members: 1 })),
    open: (address, options) =>
      openNatsStore(world, {
        url: `nats://${address}`,
        connect: { ignoreClusterUpdates: true },
        ...options,
      }),
  })

  test('the own copy answers while the server stands still', async () => {
    const { server, store, prefix } = scene
    await server.pause()
    const { kvs } = await store.range({ key: prefix, end: `${prefix}~` }, { consistency: 'serializable' })
    expect(kvs.length).toBeGreaterThanOrEqual(20)
  })

  test('a lease does not end early because the server was away for longer than its time', async () => {
    const { server, store } = scene
    const { lease, ttlMs } = await store.grantLease({ ttlMs: 4_000 * slack })
    await server.kill()
    await wait(ttlMs + 500)
    await server.restart()
    expect(await store.keepLeaseAlive(lease, { timeoutMs: ttlMs })).toEqual({ lease, ttlMs })
    await scene.writer.stop()
    await expectToEnd(store, lease)
  })
})

describe.skipIf(natsUnavailable() !== undefined)('a NATS server without room', () => {
  test('a full log is made room in; without room for a snapshot nothing happens, and it serves again by itself', async () => {
    const servers = await NatsServers.start({ members: 1 })
    const connection = await servers.client()
    const manager = await jetstreamManager(connection)
    const url = `nats://${servers.addresses[0]}/full`
    const store = await openNatsStore(world, { url, snapshotMessages: 1_000_000 })
    try {
      await manager.streams.update('ALTHING_full', { max_bytes: 100_000 })
      const put = (i: number): Promise<unknown> =>
        store.txn({ then: [{ op: 'put', key: `k${i % 10}`, value: Buffer.alloc(1_000, i) }] })
      for (let i = 0; i < 500; i++) await put(i)
      expect((await manager.streams.info('ALTHING_full')).state.last_seq).toBeGreaterThan(500)

      await manager.streams.update('ALTHING_full_SNAPSHOTS', { max_bytes: 1 })
      let refused = 0
      const told: number[] = []
      for (let i = 500; i < 800 && refused === 0; i++) {
        await put(i).then(
          () => told.push(i),
          (error: unknown) => {
            expect(error).toMatchObject({ code: 'no-space', outcome: 'none' })
            refused++
          },
        )
      }
      expect(refused).toBe(1)
      const last = told.at(-1) ?? 499
      const { kvs } = await store.range({ key: `k${last % 10}` }, { consistency: 'serializable' })
      expect(kvs[0]?.value[0]).toBe(last % 256)

      await manager.streams.update('ALTHING_full_SNAPSHOTS', { max_bytes: -1 })
      await put(900)
      const other = await openNatsStore(world, { url })
      expect((await other.range({ key: 'k0' })).kvs[0]?.value[0]).toBe(900 % 256)
      expect(other.copy.model.stateHash().hash).toBe(store.copy.model.stateHash().hash)
      await other.close()
    } finally {
      await store.close()
      await connection.close()
      await servers.stop()
    }
  })

  test('a server that has lost what it acknowledged is found out, and nothing is served from the old copy', async () => {
    const servers = await NatsServers.start({ members: 1 })
    const url = `nats://${servers.addresses[0]}/lost`
    const put = (on: NatsStore, key: string): Promise<{ readonly revision: number }> =>
      on.txn({ then: [{ op: 'put', key, value: Buffer.from('v') }] })
    const store = await openNatsStore(world, { url, timeoutMs: 10_000 })
    try {
      for (let i = 0; i < 10; i++) await put(store, 'early')
      await servers.kill()
      const putBack = servers.keepData()
      await servers.restart()
      let before = 0
      for (let i = 0; i < 10; i++) before = (await put(store, 'late')).revision
      await servers.kill()
      putBack()
      await servers.restart()
      // Why it claims no fencing: the revision is given a second time.
      const other = await openNatsStore(world, { url })
      expect(other.capabilities).toMatchObject({ durability: 'memory', fencing: false })
      expect((await put(other, 'again')).revision).toBeLessThan(before)
      await expect(put(store, 'x')).rejects.toMatchObject({ code: 'corrupt' })
      await expect(store.range({ key: 'late' })).rejects.toMatchObject({ code: 'corrupt' })
      expect((await other.range({ key: 'late' })).count).toBe(0)
      await other.close()
    } finally {
      await store.close()
      await servers.stop()
    }
  })
})

describe.skipIf(natsUnavailable() !== undefined)('three NATS servers', () => {
  let servers: NatsServers
  const stores: NatsStore[] = []

  beforeAll(async () => {
    servers = await NatsServers.start({ members: 3 })
    for (let n = 0; n < 2; n++)
      stores.push(
        await openNatsStore(world, {
          url: `nats://${servers.addresses.join(',')}?replicas=3`,
          timeoutMs: 20_000,
        }),
      )
  })

  afterAll(async () => {
    for (const store of stores) await store.close()
    await servers?.stop()
  })

  test('a leader that is killed costs time, and nothing else', async () => {
    const [store] = stores as [NatsStore]
    const follower = await Follower.start(store, 'leader/')
    // On a busy machine the choice of the next leader alone may take NATS more than ten seconds.
    const writer = new Writer(store, 'leader/', 60_000)
    await writer.progress(20)
    for (let round = 0; round < 2; round++) {
      const leader = await servers.leader('ALTHING_althing')
      await servers.kill(leader)
      await writer.progress(10)
      await servers.restart(leader)
      await writer.progress(10)
    }
    await expectTruth(store, 'leader/', writer, follower)
    expect(writer.unknown).toEqual([])
  })

  test('calls are linearizable while a leader is killed and another is paused, and the copies end the same', async () => {
    const { verdict } = await concurrentRun({
      stores,
      world,
      seed: 1,
      clients: 6,
      callsPerClient: 40,
      timeoutMs: 5_000,
      during: async () => {
        const leader = await servers.leader('ALTHING_althing')
        await servers.kill(leader)
        await wait(1_000)
        await servers.restart(leader)
        const next = await servers.leader('ALTHING_althing')
        await servers.pause(next)
        await wait(3_000)
        servers.resume(next)
      },
    })
    expect(verdict).toBe('ok')
    const hashes: string[] = []
    for (const store of stores) {
      await store.range({ key: 'a' })
      hashes.push(store.copy.model.stateHash().hash)
    }
    expect(new Set(hashes).size).toBe(1)
  })
})
