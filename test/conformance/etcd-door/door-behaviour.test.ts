import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type EtcdWatchResponse, methods } from '../../../src/engines/etcd/messages.ts'
import { EndpointFixture } from '../../../src/interop/endpoints/endpoint-fixture.test-support.ts'
import { healthMethods } from '../../../src/interop/etcd/health-service.ts'
import { WireClient } from '../../../src/interop/etcd/wire-client.test-support.ts'
import { Migration } from '../../../src/programs/migration/migration.ts'

// The nodes share this event loop. Their time advances only as it turns, so a stalled machine causes no election or timeout.
const tickMs = 10
let nowMs = 0
let ticking: NodeJS.Timeout
const clock = { monotonicMs: () => nowMs, wallMs: () => Date.now() }

let bed: EndpointFixture
let follower: number
let client: WireClient

const open = (index: number): WireClient => new WireClient(bed.address('etcd', index))
const under = (name: string) => ({ key: `${name}/`, rangeEnd: `${name}0` })

async function put(key: string, bytes = 1): Promise<number> {
  return (await client.call(methods.put, { key, value: new Uint8Array(bytes) })).header?.revision ?? 0
}

beforeAll(async () => {
  ticking = setInterval(() => (nowMs += tickMs), tickMs)
  bed = await EndpointFixture.open({ nodes: 3, endpoints: ['etcd'], clock })
  follower = ((await bed.leader()) + 1) % 3
  client = open(follower)
})

afterAll(async () => {
  client[Symbol.dispose]()
  await bed.close()
  clearInterval(ticking)
})

describe('calls', () => {
  test('may be compressed, and are refused when they are too large or unknown', async () => {
    using zipping = new WireClient(
      bed.address('etcd'),
      { 'grpc.default_compression_algorithm': 2 },
      { hasleader: 'true' },
    )
    await zipping.call(methods.put, { key: 'zipped', value: new Uint8Array(500_000) })
    expect((await bed.store.range({ key: 'zipped' })).kvs[0]?.value).toHaveLength(500_000)
    const huge = { key: 'huge', value: new Uint8Array(3_000_000) }
    for (const each of [client, zipping])
      expect(await each.outcome(methods.put, huge)).toMatch(/^8 .*larger than max/)
    const large = { key: 'huge', value: new Uint8Array(1_600_000) }
    expect(await client.outcome(methods.put, large)).toBe('3 etcdserver: request is too large')
    expect(await client.outcome({ ...methods.put, path: '/no.Such/Method' }, {})).toMatch(/^12 /)
    expect(await client.call(healthMethods.check, {})).toEqual({ status: 1 })
  })

  test('that are serializable see what was written through the same node', async () => {
    for (let i = 0; i < 20; i++) {
      const revision = await put('mine')
      const { kvs } = await client.call(methods.range, { key: 'mine', serializable: true })
      expect(kvs[0]?.modRevision).toBe(revision)
    }
  })

  test('get a range whole that is larger than a reply of the store, also before a delete', async () => {
    for (let i = 0; i < 10; i++) await put(`big/${i}`, 1_000_000)
    const { kvs, more } = await client.call(methods.range, { ...under('big'), sortOrder: 2 })
    expect([kvs.map(({ key }) => key.at(-1)).join(''), more]).toEqual(['9876543210', false])
    const { responses } = await client.call(methods.txn, {
      success: [{ range: under('big') }, { delete: under('big') }],
    })
    expect(responses[0]?.range?.kvs).toHaveLength(10)
  })
})

describe('transactions', () => {
  test('with inner ones are atomic: of many that race at all nodes, one wins', async () => {
    const clients = [0, 1, 2].map(open)
    await Promise.all(clients.map((each) => each.call(methods.range, { key: 'race' })))
    const txn = { compare: [{ key: 'race', version: 0 }], success: [{ put: { key: 'race' } }] }
    const racing = [...clients, ...clients, ...clients].map((each) =>
      each.call(methods.txn, { success: [{ txn }] }),
    )
    const replies = await Promise.all(racing)
    for (const each of clients) each[Symbol.dispose]()
    expect(replies.filter(({ responses }) => responses[0]?.txn?.succeeded)).toHaveLength(1)
  })

  test('that write are refused where a new key in a compared range would go unseen', async () => {
    const compare = [{ ...under('none'), version: 0 }]
    expect(await client.outcome(methods.txn, { compare, success: [{ put: { key: 'none/1' } }] })).toMatch(
      /^12 /,
    )
    expect(await client.call(methods.txn, { compare })).toMatchObject({ succeeded: true })
  })
})

describe('watches', () => {
  test('share a stream, with chosen ids, filters and a cancel', async () => {
    const stream = client.stream(methods.watch)
    stream.send({ create: { key: 'w', watchId: 7n, filters: [0], prevKv: true } })
    stream.send({ create: { key: 'w', watchId: 7n } })
    stream.send({ create: { key: 'w' } })
    stream.send({ cancel: { watchId: 0n } })
    expect(await stream.next()).toMatchObject({ watchId: 7, created: true })
    expect(await stream.next()).toMatchObject({ watchId: -1, created: true, canceled: true })
    expect(await stream.next()).toMatchObject({ watchId: 0, created: true })
    expect(await stream.next()).toMatchObject({ watchId: 0, canceled: true })
    await put('w')
    await client.call(methods.deleteRange, { key: 'w' })
    expect(await stream.next()).toMatchObject({ watchId: 7, events: [{ type: 1, prevKv: { version: 1 } }] })
  })

  test('give a slow reader every event, in fragments, before the progress that it asks for', async () => {
    const stream = client.stream(methods.watch)
    const startRevision = await put('slow/0', 700_000)
    for (let i = 1; i < 6; i++) await put(`slow/${i}`, 700_000)
    await client.call(methods.deleteRange, under('slow'))
    const newest = await put('elsewhere')
    stream.send({ create: { ...under('slow'), startRevision, prevKv: true, fragment: true } })
    stream.send({ progress: {} })
    const seen: EtcdWatchResponse[] = []
    while (seen.at(-1)?.watchId !== -1) seen.push(await stream.next())
    expect(seen.flatMap(({ events }) => events.map(({ type }) => type)).join('')).toBe('000000111111')
    expect(seen.filter(({ fragment }) => fragment)).toHaveLength(2)
    expect(seen.at(-1)?.header?.revision).toBe(newest)
  })

  test('that resume are confirmed with the revision before their start', async () => {
    const startRevision = await put('resumed')
    await put('resumed')
    const stream = client.stream(methods.watch)
    stream.send({ create: { key: 'resumed', startRevision } })
    expect(await stream.next()).toMatchObject({ created: true, header: { revision: startRevision - 1 } })
    expect((await stream.next()).events[0]?.kv?.modRevision).toBe(startRevision)
  })

  test('from a compacted revision are cancelled, and do not list the range', async () => {
    const startRevision = await put('old')
    const revision = await put('old')
    await client.call(methods.compact, { revision })
    const stream = client.stream(methods.watch)
    stream.send({ create: { key: 'old', startRevision } })
    expect(await stream.next()).toMatchObject({ created: true })
    expect(await stream.next()).toMatchObject({ canceled: true, compactRevision: revision, events: [] })
  })
})

test('a node that stops ends its streams and finishes its calls, and a chosen lease id outlives it', async () => {
  const id = 2n ** 62n + 1n
  await client.call(methods.leaseGrant, { id, ttl: 3_600 })
  await client.call(methods.put, { key: 'leased', lease: id })
  const renewals = client.stream(methods.leaseKeepAlive)
  for (const each of [id, 5n]) renewals.send({ id: each })
  expect([(await renewals.next()).ttl, (await renewals.next()).ttl]).toEqual([3_600, 0])

  const puts = Array.from({ length: 50 }, (_, i) => client.outcome(methods.put, { key: `stop/${i}` }))
  await puts[0]
  await bed.stop(follower)
  await expect(renewals.next()).rejects.toMatchObject({ code: 14, details: 'etcdserver: server stopped' })
  const done = (await Promise.all(puts)).filter((outcome) => typeof outcome !== 'string')
  expect((await bed.store.range({ key: 'stop/', end: 'stop0' })).count).toBe(done.length)

  await bed.start(follower)
  using again = open(follower)
  const status = await again.call(methods.leaseTimeToLive, { id, keys: true })
  expect(status).toMatchObject({ id, grantedTtl: 3_600, keys: ['leased'] })
  expect(status.ttl).toBeGreaterThan(0)
  expect((await again.call(methods.leaseLeases, {})).leases).toEqual([{ id }])
  await again.call(methods.leaseRevoke, { id })
  expect((await bed.store.range({ key: 'leased' })).count).toBe(0)
})

test('a value over 1 MiB migrates to another cluster', async () => {
  await using from = await EndpointFixture.open({ endpoints: ['etcd'], clock })
  await using to = await EndpointFixture.open({ endpoints: [], clock })
  using writer = new WireClient(from.address('etcd'))
  await writer.call(methods.put, { key: 'large', value: new Uint8Array(1_500_000) })
  await (await Migration.begin({ from: from.store, to: to.store, world: to.server().world })).cutOver()
  expect((await to.store.range({ key: 'large' })).kvs[0]?.value.length).toBe(1_500_000)
})
