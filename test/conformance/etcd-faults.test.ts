import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Endpoints } from '../../src/engines/etcd/endpoints.ts'
import { type EtcdStore, openEtcdStore } from '../../src/engines/etcd/etcd-store.ts'
import { loadGrpc } from '../../src/engines/etcd/grpc-library.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { expectTruth, Follower, putNumber, within, Writer } from '../engines/fault-traffic.ts'
import { oneOf, testServerInTrouble } from '../engines/server-in-trouble.ts'
import { EtcdServers, etcdUnavailable, quickElections } from '../engines/servers/etcd-servers.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { eventually } from '../processes/support/eventually.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const isAbsent = etcdUnavailable() !== undefined

describe.skipIf(isAbsent)('a real etcd of one member, in trouble', () => {
  testServerInTrouble({
    start: async () => oneOf(await EtcdServers.start({ members: 1, flags: quickElections })),
    open: (address, options) => openEtcdStore(world, { endpoints: [address], ...options }),
    wireBytesPerByte: 1,
  })
})

describe.skipIf(isAbsent)('a real etcd of three members', () => {
  let servers: EtcdServers
  let store: EtcdStore

  beforeAll(async () => {
    servers = await EtcdServers.start({ members: 3, flags: quickElections })
    store = await openEtcdStore(world, { endpoints: servers.addresses })
  })

  afterAll(async () => {
    await store?.close()
    await servers?.stop()
  })

  test('is reached through a handshake that outlasts several connection attempts', async ({
    onTestFinished,
  }) => {
    const proxy = await TcpProxy.start(servers.addresses[0] as string)
    onTestFinished(() => proxy.close())
    proxy.handshakeMs = 5_000
    const slow = await openEtcdStore(world, { endpoints: [proxy.address], timeoutMs: 60_000 })
    onTestFinished(() => slow.close())
    expect((await slow.range({ key: 'absent' })).count).toBe(0)
  })

  test('delivers a reply that takes longer than the wait for a silent member', async ({ onTestFinished }) => {
    await store.txn({ then: [{ op: 'put', key: 'large', value: new Uint8Array(600_000) }] })
    const proxy = await TcpProxy.start(servers.addresses[0] as string)
    onTestFinished(() => proxy.close())
    const slow = await openEtcdStore(world, { endpoints: [proxy.address], timeoutMs: 40_000 })
    onTestFinished(() => slow.close())
    proxy.bytesPerSecond = 200_000
    expect((await slow.range({ key: 'large' })).kvs[0]?.value.length).toBe(600_000)
  })

  test('is dialled at its other members when the only connected one refuses calls', async ({
    onTestFinished,
  }) => {
    const endpoints = new Endpoints(world, await loadGrpc(), servers.addresses, undefined)
    onTestFinished(() => endpoints.close())
    const refusing = await eventually('a member connects', () => endpoints.connect())
    for (const other of endpoints.all) if (other !== refusing) endpoints.distrust(other)
    const next = (): string | undefined => {
      endpoints.avoid(refusing)
      return endpoints.ready()?.address
    }
    await expect.poll(next).not.toBe(refusing.address)
  })

  test('loses its leader, by death and by standing still, and the store serves on', async () => {
    const follower = await Follower.start(store, 'leader/')
    const writer = new Writer(store, 'leader/')
    const { lease } = await store.grantLease({ ttlMs: 60_000 })
    await writer.progress(20)
    const killed = await servers.leader()
    await servers.kill(killed)
    await writer.progress(20)
    await servers.restart(killed)
    const paused = await servers.leader()
    await servers.pause(paused)
    await writer.progress(20)
    servers.resume(paused)
    await writer.progress(20)
    expect(await store.keepLeaseAlive(lease)).toEqual({ lease, ttlMs: 60_000 })
    await expectTruth(store, 'leader/', writer, follower)
  })

  test('without a quorum refuses writes and linearizable reads in time, and serves serializable reads', async () => {
    await putNumber(store, 'quorum/', 1, {})
    const leader = await servers.leader()
    const others = [0, 1, 2].filter((member) => member !== leader)
    for (const member of others) await servers.kill(member)
    const reading = store.range({ key: 'quorum/', end: null }, { timeoutMs: 3_000 })
    await expect(within(3_000, reading)).rejects.toMatchObject({ retryable: true })
    const putting = putNumber(store, 'quorum/', 2, { timeoutMs: 1_500 })
    await expect(within(1_500, putting)).rejects.toMatchObject({ retryable: true })
    const own = await store.range({ key: 'quorum/', end: 'quorum0' }, { consistency: 'serializable' })
    expect(own.count).toBe(1)
    await Promise.all(others.map((member) => servers.restart(member)))
    await putNumber(store, 'quorum/', 3, { timeoutMs: 20_000 })
  })
})
