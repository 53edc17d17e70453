// How each protocol says "overloaded", and what it still serves then. The tests in core/admission cover when it does.
import { createServer } from 'node:http'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../src/blocks/althing.ts'
import { NodeHttpProxyHost } from '../src/blocks/gateway/adapters/http-proxy.ts'
import { GivenLiveSet } from '../src/blocks/gateway/balancing/given-live-set.test-support.ts'
import { instanceOf } from '../src/blocks/gateway/sim/instance-of.ts'
import { createGateway } from '../src/blocks/gateway/gateway.ts'
import { openJobs } from '../src/blocks/queues/adapters/open-jobs.ts'
import { EndpointFixture } from '../src/interop/endpoints/endpoint-fixture.test-support.ts'
import { WireClient } from '../src/interop/etcd/wire-client.test-support.ts'
import { startEndpoint } from '../src/interop/s3/s3-endpoint.test-support.ts'
import { Inbox } from '../src/interop/zookeeper/inbox.ts'
import { ZooKeeperClient } from '../src/interop/zookeeper/zookeeper-client.ts'
import { AdmissionQueue } from '../src/core/admission/admission-queue.ts'
import { OverloadDetector } from '../src/core/admission/overload-detector.ts'
import { overloaded } from '../src/core/admission/overloaded.ts'
import { placeOf } from '../src/core/admission/places.ts'
import { RequestGate } from '../src/core/admission/request-gate.ts'
import { TimeSlices } from '../src/core/admission/time-slices.ts'
import type { Clock } from '../src/core/contracts/world.ts'
import { methods } from '../src/engines/etcd/messages.ts'
import { frameworks, listening } from '../src/frameworks/web-servers.test-support.ts'
import { createNodeWorld } from '../src/world/node-world.ts'
import { Scene } from './conformance/jobs/scene.ts'
import { waitFor } from './levels/wait-for.ts'

afterEach(() => void vi.restoreAllMocks())

function queueAll(): void {
  vi.spyOn(RequestGate.prototype, 'tryEnter').mockReturnValue(undefined)
}

function shedNewWork(place: string): void {
  const wait = Reflect.get(AdmissionQueue.prototype, 'wait')
  queueAll()
  vi.spyOn(AdmissionQueue.prototype, 'wait').mockImplementation(function (this: AdmissionQueue, waiter) {
    if (this.place.name !== place || waiter.isFinishing === true) return wait.call(this, waiter)
    waiter.refuse(overloaded(place))
    return undefined
  })
}

async function expectShed(reply: Response, status: number, place: string): Promise<void> {
  expect([reply.status, reply.headers.get('retry-after')]).toEqual([status, '1'])
  expect(await reply.json()).toMatchObject({
    error: { code: 'overloaded', outcome: 'none', details: { place } },
  })
}

/** One waiting client leaves, and one runs out of time. */
async function expectNoStart(url: string, clock: Clock, name: string): Promise<void> {
  const place = placeOf(clock, name)
  const client = new AbortController()
  queueAll()
  vi.spyOn(TimeSlices.prototype, 'wake').mockReturnValue()
  fetch(url, { signal: client.signal }).catch(() => {})
  await waitFor(() => expect(place.waiting).toBe(1))
  client.abort()
  await waitFor(() => expect(place.waiting).toBe(0))
  const late = await fetch(url, { headers: { 'althing-deadline-ms': '10' } })
  expect([late.status, await late.json()]).toMatchObject([504, { error: { outcome: 'none' } }])
  expect(place.admitted).toBe(0)
}

describe.each(Object.entries(frameworks))('%s', (_, start) => {
  async function started(shedLoad?: boolean) {
    const althing = await open('memory:')
    const handler = vi.fn(() => ({}))
    const server = await start({ althing, health: {}, shedLoad }, { get: handler, post: handler })
    onTestFinished(() => server.close().then(() => althing.close()))
    return { url: server.url, handler, clock: althing.world.clock }
  }

  test('answers 503 without running the handler, and stays healthy', async () => {
    const { url, handler } = await started()
    shedNewWork('middleware')
    await expectShed(await fetch(`${url}/route`), 503, 'middleware')
    expect(handler).not.toHaveBeenCalled()
    expect((await fetch(`${url}/livez`)).status).toBe(200)
    expect((await fetch(`${(await started(false)).url}/route`)).status).toBe(200)
  })

  test('starts a waiting request with its body, unless the client has gone', async () => {
    const { url, clock } = await started()
    await expectNoStart(`${url}/route`, clock, 'middleware')
    vi.restoreAllMocks()
    queueAll()
    const post = { method: 'POST', body: '{}', headers: { 'content-type': 'application/json' } }
    expect((await fetch(`${url}/route`, post)).ok).toBe(true)
  })
})

test('the gateway sheds by priority, and passes on the time that is left', async () => {
  const upstream = await listening(
    createServer(({ headers }, reply) => reply.end(headers['althing-deadline-ms'])),
  )
  const liveSet = new GivenLiveSet()
  liveSet.set([instanceOf('a', { address: new URL(upstream.url).host })])
  const world = createNodeWorld({ dataFolder: '.' })
  const gateway = await createGateway(
    { world, http: new NodeHttpProxyHost(), directory: { watch: () => liveSet } },
    { service: 'shop', listen: '127.0.0.1:0', priorityHeader: 'rank', trustedProxies: ['127.0.0.1'] },
  )
  onTestFinished(async () => void (await Promise.all([gateway.close(), upstream.close()])))
  const url = `http://${gateway.address}`
  await expectNoStart(url, world.clock, 'gateway')
  vi.restoreAllMocks()
  shedNewWork('gateway')
  const ask = (rank: string) => fetch(url, { headers: { rank, 'althing-deadline-ms': '60000' } })
  await expectShed(await ask('normal'), 503, 'gateway')
  expect(await (await ask('high')).json()).toBeLessThan(60_000)
  expect(await (await ask('critical')).json()).toBe(60_000)
})

test('the HTTP API answers 429, but renews leases, deletes and reports', async () => {
  await using bed = await EndpointFixture.open({ endpoints: [], server: { http: '127.0.0.1:0' } })
  const { lease } = await bed.store.grantLease({ ttlMs: 60_000 })
  const ask = (method: string, path: string) => fetch(`http://${bed.server().httpAddress}${path}`, { method })
  shedNewWork('http-api')
  await expectShed(await ask('PUT', '/api/v1/kv/status'), 429, 'http-api')
  expect((await ask('POST', `/api/v1/leases/${lease}/keep-alive`)).status).toBe(200)
  expect((await ask('DELETE', `/api/v1/leases/${lease}`)).status).toBe(200)
  for (const path of ['/health', '/api/v1/status']) expect((await ask('GET', path)).status).toBe(200)
})

test('a node sheds new jobs, but lets workers finish the accepted ones', async () => {
  await using bed = await EndpointFixture.open({ endpoints: [] })
  const scene = new Scene(bed.store, openJobs(bed.store, createNodeWorld({ dataFolder: '.' })), 'q')
  await scene.add('a')
  shedNewWork('node')
  const tryEnter = vi.spyOn(AdmissionQueue.prototype, 'tryEnter').mockReturnValue(false)
  await expect(scene.add('b')).rejects.toMatchObject({ code: 'overloaded', outcome: 'none' })
  expect(await scene.claimed(2)).toHaveLength(1)
  tryEnter.mockRestore()
})

test('the etcd API answers ResourceExhausted, but renews leases and deletes', async () => {
  await using bed = await EndpointFixture.open({ endpoints: ['etcd'] })
  using client = new WireClient(bed.address('etcd'))
  await client.call(methods.leaseGrant, { id: 7n, ttl: 60 })
  shedNewWork('etcd-api')
  expect(await client.outcome(methods.put, { key: 'a' })).toBe('8 etcdserver: too many requests')
  expect(await client.call(methods.leaseKeepAlive, { id: 7n })).toMatchObject({ ttl: 60 })
  expect(await client.call(methods.deleteRange, { key: 'a' })).toMatchObject({ deleted: 0 })
})

test('the ZooKeeper API answers ThrottledOp in order, but pings and deletes', async () => {
  await using bed = await EndpointFixture.open({ endpoints: ['zookeeper'] })
  const client = await ZooKeeperClient.open({
    world: createNodeWorld({ dataFolder: '.' }),
    address: bed.address('zookeeper'),
  })
  const collect = Reflect.get(Inbox.prototype, 'collect')
  vi.spyOn(OverloadDetector.prototype, 'isOverloaded').mockReturnValue(true)
  vi.spyOn(Inbox.prototype, 'collect').mockImplementation(function (this: Inbox, nowMs, timeoutMs) {
    collect.call(this, nowMs - 1_000, timeoutMs)
  })
  const acl = [{ perms: 31, scheme: 'world', id: 'anyone' }]
  const answers = await Promise.all([
    client.call('create', { path: '/a', data: new Uint8Array(), acl, flags: 0 }),
    client.call('ping', {}),
    client.call('delete', { path: '/a', version: -1 }),
    client.call('exists', { path: '/a', watch: false }),
  ])
  await client.close()
  expect(answers.map(({ error }) => error)).toEqual([-127, 0, -101, -127])
})

test('the S3 endpoint answers SlowDown, but deletes', async () => {
  const bed = await startEndpoint()
  onTestFinished(() => bed.close())
  const object = { Bucket: 'media', Key: 'a' }
  shedNewWork('s3-api')
  await expect(bed.s3.putObject({ ...object, Body: 'text' })).rejects.toMatchObject({ name: 'SlowDown' })
  await bed.s3.deleteObject(object)
})
