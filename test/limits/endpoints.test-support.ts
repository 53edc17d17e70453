import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect as connectTls, type SecureVersion } from 'node:tls'
import { type Althing, count, open } from 'althing'
import dnsPacket from 'dns-packet'
import { expect } from 'vitest'
import { waitFor } from '../levels/wait-for.ts'
import { methods } from '../../src/engines/etcd/messages.ts'
import { authMethods } from '../../src/interop/etcd/admin-messages.ts'
import { WireClient as EtcdClient } from '../../src/interop/etcd/wire-client.test-support.ts'
import { WireClient as ZooKeeperClient } from '../../src/interop/zookeeper/wire-client.test-support.ts'
import { type HttpTestBed, openHttpTestBed } from '../../src/programs/http/http-test-bed.test-support.ts'
import { EndpointFixture, rootPassword } from '../../src/interop/endpoints/endpoint-fixture.test-support.ts'
import { GatewayTestBed } from '../../src/blocks/gateway/gateway-test-bed.test-support.ts'
import { hasOpenssl, testTls } from '../../src/world/certificates.test-support.ts'
import { ask, besideConnections, bodyOf, dial, holding, httpGet } from './fixtures.test-support.ts'
import {
  atOnce,
  bytes,
  fail,
  type Fixture,
  inTurn,
  invalid,
  KiB,
  limit,
  MiB,
  names,
  type Refusal,
  refused,
  table,
  text,
  upTo,
} from './limit.test-support.ts'

type Node = HttpTestBed & { readonly althing: Althing; readonly url: string }

const node: Fixture<Node> = async (use) => {
  await using bed = await openHttpTestBed({ dns: '127.0.0.1:0', alertsEveryMs: 200 })
  const url = `althing://${bed.server.node.address}`
  await using althing = await open(url, { timeout: '60s' })
  await use({ ...bed, althing, url })
}

async function api(node: Node, path: string, body?: object | string, method = 'POST') {
  const sent =
    body === undefined ? {} : { method, body: typeof body === 'string' ? body : JSON.stringify(body) }
  return JSON.parse(await bodyOf(node.fetch(`/api/v1/${path}`, sent)))
}

/** Opens `count` connections, and makes a request on the last. */
const connections = (address: string, count: number, request: string | Uint8Array) =>
  holding(address, count, (socket, i) => i === count && ask(socket, request))
const closed = refused('closed', 'no answer')

const http = table(node, [
  limit('HTTP: bytes of a value', { max: MiB }, refused(413, '1048576'), (node, n) =>
    api(node, 'kv/a?timeout=60s', text(n), 'PUT'),
  ),
  limit('HTTP: bytes of keys and values', { max: 2 * MiB }, refused(413, '2097152'), (node, n) => {
    const then = [MiB, n - MiB - 2].map((size, i) => ({ op: 'put', key: `${i}`, value: text(size) }))
    return api(node, 'txn?timeout=60s', { then })
  }),
  limit("HTTP: bytes of a transaction's body", { max: 4 * MiB }, refused(413, '4194304'), (node, n) =>
    api(node, 'txn?timeout=60s', '{"then":[]}'.padEnd(n)),
  ),
  limit('HTTP: keys of a page', { max: 10_000 }, refused(400, 'limit'), (node, n) =>
    api(node, `kv?keysOnly&timeout=60s&limit=${n}`),
  ),
  limit('HTTP: MiB of a page', { max: 8, isCostly: true }, 'cut', async (node, n) => {
    await inTurn(n, (i) => node.althing.store.put(`k${i}`, text(MiB - KiB)))
    return (await api(node, 'kv?prefix=k&timeout=60s')).items.length
  }),
  limit('HTTP: ms of a timeout', { max: 60_000 }, refused(400, 'timeout'), (node, n) =>
    api(node, `kv?keysOnly&timeout=${n}ms`),
  ),
  limit('HTTP: event streams', { max: 256, isCostly: true }, refused(429, 'streams'), ({ base }, n) =>
    holding(base, n, (socket) => ask(socket, httpGet('/api/v1/watch?key=a'))),
  ),
  limit(
    'HTTP: large downloads',
    { max: 128, isCostly: true },
    refused(429, 'downloads'),
    async ({ althing, base }, n) => {
      await althing.files.write('/a', bytes(32 * MiB))
      await holding(base, n, (socket) => ask(socket, httpGet('/api/v1/files/content/a')))
    },
  ),
  limit('HTTP: connections', { max: 10_000, isCostly: true }, closed, ({ base }, n) => {
    // A silent connection would be closed after 10 s. One that owes a body stays for minutes.
    const unfinished = httpGet('/api/v1/kv/a', 'Content-Length: 1').replace('GET', 'PUT')
    return besideConnections(base, n - 1, unfinished, httpGet('/health'))
  }),
])

const by = 'ada'

/** Counts `total` series in programs of `each` at most. Returns how many the node tells apart. */
async function countSeries(node: Node, total: number, each: number): Promise<number> {
  for (let done = 0; done < total; done += each) {
    await using _ = await open(node.url, { traces: { service: 'shop' } })
    for (const i of upTo(Math.min(each, total - done))) count('orders', 1, { shelf: done + i })
  }
  return (await bodyOf(node.fetch('/metrics'))).split('orders_total{shelf=').length - 1
}

const operations = table(node, [
  limit('level of degradation', { max: 9 }, refused(400, 'level'), (node, level) =>
    api(node, 'resilience/level', { level, by }, 'PUT'),
  ),
  limit('level of degradation', { min: 0 }, refused(400, 'level'), (node, level) =>
    api(node, 'resilience/level', { level, by }, 'PUT'),
  ),
  limit('hours of a forced circuit breaker', { max: 24 }, 'cut', async (node, n) => {
    await node.althing.resilience.policy('a', {}).run(() => {})
    const force = () => api(node, 'resilience/a/force', { state: 'open', for: `${n}h`, by })
    const { untilMs } = await waitFor(force)
    return Math.round((untilMs - Date.now()) / 3_600_000)
  }),
  limit('alert rules', { max: 200 }, invalid('200'), async ({ althing: { config } }, n) => {
    // The node publishes the schema once it finds the first setting.
    await config.set('alerts', { off: [] }, { author: by })
    await expect.poll(async () => (await config.get('alerts')).schema).toBeDefined()
    const rules = names(n).map((name) => ({ name, summary: 'a', metric: 'a', above: 1 }))
    await config.set('alerts', { rules }, { author: by })
  }),
  limit('alerts of a rule', { max: 100, isCostly: true }, 'cut', async (node, n) => {
    await countSeries(node, n, n)
    const rules = [{ name: 'a', summary: 'a', metric: 'orders_total', by: ['shelf'], above: 0 }]
    await node.althing.config.set('alerts', { rules }, { author: by })
    const alerts = async (name: string) =>
      (await api(node, 'alerts')).alerts.filter(({ rule }: { rule: string }) => rule === name).length
    await expect.poll(() => alerts('a')).toBeGreaterThan(0)
    // An alert of a later round shows that the first round is stored in full.
    await node.althing.config.set(
      'alerts',
      { rules: [...rules, { ...rules[0], name: 'later', by: [] }] },
      { author: by },
    )
    await expect.poll(() => alerts('later')).toBe(1)
    return await alerts('a')
  }),
  limit('silences', { max: 1_000, isCostly: true }, refused(429, '1000 silences'), async (node, n) => {
    const { raw } = node.althing
    const silence = () => api(node, 'alerts/AlthingNoBackup/silence', { reason: 'a', by })
    const { id } = await silence()
    // Each call reads all silences, so those between the first and the last are copied in the store.
    const { kvs } = await raw.range({ key: '', end: null })
    for (const { key, value } of kvs.filter((kv) => kv.key.endsWith(id)))
      await atOnce(n - 2, (i) => raw.txn({ then: [{ op: 'put', key: `${key}${i}`, value }] }))
    await silence()
  }),
  limit('series of a program', { max: 1_000, isCostly: true }, 'cut', (node, n) => countSeries(node, n, n)),
  limit('series of a node', { max: 2_000, isCostly: true }, 'cut', (node, n) => countSeries(node, n, 1_000)),
])

const dnsQuery = (service: string) =>
  dnsPacket.streamEncode({ type: 'query', questions: [{ type: 'A', name: `${service}.service.althing` }] })

const dns = table(node, [
  limit('DNS: connections', { max: 128 }, closed, ({ server }, n) =>
    connections(server.dnsAddress as string, n, dnsQuery('api')),
  ),
  limit(
    'DNS: instances in an answer',
    { max: 1_000, isCostly: true },
    'cut',
    async ({ althing, server }, n) => {
      const register = (service: string, i: number) =>
        althing.discovery.register({ service, address: `127.0.${i >> 8}.${i & 255}:80`, ttl: '1h' })
      const resolve = async (service: string) => {
        const socket = await dial(server.dnsAddress as string)
        let received = Buffer.alloc(0)
        socket.write(dnsQuery(service))
        for await (const chunk of socket) {
          received = Buffer.concat([received, chunk])
          if (received.length >= 2 + received.readUInt16BE()) break
        }
        return dnsPacket.streamDecode(received).answers?.length
      }
      await inTurn(n, (i) => register('api', i), 100)
      // The node learns of instances in order, so it knows all once it knows a later one.
      await register('later', 1)
      await expect.poll(() => resolve('later')).toBe(1)
      return await resolve('api')
    },
  ),
])

const etcdNode: Fixture<EtcdClient & { readonly address: string }> = async (use) => {
  await using bed = await EndpointFixture.open({ endpoints: ['etcd'] })
  const address = bed.address('etcd')
  using client = new EtcdClient(address)
  await use(Object.assign(client, { address }))
}

const grpc = {
  invalidArgument: 3,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unauthenticated: 16,
}
const etcdTooLarge = refused(grpc.invalidArgument, 'request is too large')
const addUser = (etcd: EtcdClient, length: number) =>
  etcd.call(authMethods.userAdd, { name: 'a', password: text(length) })
const chooseLease = (etcd: EtcdClient, offset: number) =>
  etcd.call(methods.leaseGrant, { ttl: 60, id: 0x7000000000000000n + BigInt(offset) })
const leaseExists = refused(grpc.failedPrecondition, 'lease already exists')

const etcd = table(etcdNode, [
  limit('etcd: bytes of a key', { max: 4 * KiB }, etcdTooLarge, (etcd, n) =>
    etcd.call(methods.put, { key: text(n) }),
  ),
  limit('etcd: bytes of a put', { max: 1.5 * MiB }, etcdTooLarge, (etcd, n) =>
    // The key and the lengths take 7 bytes.
    etcd.call(methods.put, { key: 'a', value: bytes(n - 7) }),
  ),
  limit('etcd: MiB that a delete returns', { max: 8, isCostly: true }, etcdTooLarge, async (etcd, n) => {
    await inTurn(n, (i) => etcd.call(methods.put, { key: `k${i}`, value: bytes(MiB - KiB) }))
    await etcd.call(methods.deleteRange, { key: 'k', rangeEnd: 'l', prevKv: true })
  }),
  limit(
    'etcd: nested operations',
    { max: 64 + 126 },
    refused(grpc.invalidArgument, 'too many operations'),
    (etcd, n) => {
      const puts = names(n).map((key) => ({ put: { key } }))
      return etcd.call(methods.txn, {
        success: [puts.slice(0, 64), puts.slice(64)].map((success) => ({ txn: { success } })),
      })
    },
  ),
  limit(
    'etcd: bytes of a request',
    { max: 2 * MiB },
    refused(grpc.resourceExhausted, '2097152'),
    (etcd, n) => {
      const request = (size: number) => ({
        compare: [MiB, size].map((each) => ({ key: 'a', target: 3, value: bytes(each) })),
      })
      return etcd.call(methods.txn, request(MiB + n - methods.txn.encode(request(MiB)).length))
    },
  ),
  // The client's own headers count too.
  limit(
    'etcd: KiB of metadata',
    { max: 16 },
    refused(grpc.resourceExhausted, 'RESOURCE_EXHAUSTED'),
    async ({ address }, n) => {
      using client = new EtcdClient(address, {}, { a: text((n - 1) * KiB) })
      await client.call(methods.range, { key: 'a' })
    },
  ),
  limit(
    'etcd: seconds of a lease',
    { max: 365 * 86_400 },
    refused(grpc.outOfRange, 'too large lease TTL'),
    (etcd, ttl) => etcd.call(methods.leaseGrant, { ttl }),
  ),
  limit('etcd: offset of a lease id below the reserved ones', { max: 0 }, leaseExists, chooseLease),
  limit('etcd: offset of a lease id above the reserved ones', { min: 2 ** 44 }, leaseExists, chooseLease),
  limit('etcd: bytes of a password', { min: 8 }, refused(grpc.invalidArgument, 'password'), addUser),
  limit('etcd: bytes of a password', { max: 1_024 }, refused(grpc.invalidArgument, 'password'), addUser),
  limit("etcd: characters of a role's name", { max: 64 }, refused(grpc.invalidArgument, '64'), (etcd, n) =>
    etcd.call(authMethods.roleAdd, { name: text(n) }),
  ),
])

const securedNode: Fixture<EndpointFixture> = async (use) => {
  await using bed = await EndpointFixture.open({
    endpoints: ['etcd'],
    hasAccessControl: true,
    server: { http: '127.0.0.1:0' },
  })
  await use(bed)
}

/** Signs in, lets something happen, and then reads with the token. */
async function useTokenAfter(bed: EndpointFixture, happen: () => unknown): Promise<void> {
  using anonymous = new EtcdClient(bed.address('etcd'))
  const { token } = await anonymous.call(methods.authenticate, { name: 'root', password: rootPassword })
  await happen()
  using client = new EtcdClient(bed.address('etcd'), {}, { token })
  await client.call(methods.range, { key: 'a' })
}

const tokenEnded = refused(grpc.unauthenticated, 'invalid auth token')

const access = table(securedNode, [
  limit('etcd: ms of a token', { max: 12 * 3_600_000, step: 2, isCostly: true }, tokenEnded, (bed, n) => {
    const { clock } = bed.server().world
    let nowMs = Math.round(clock.wallMs())
    clock.wallMs = () => nowMs
    return useTokenAfter(bed, () => (nowMs += n - 1))
  }),
  limit('etcd: restarts that a token survives', { max: 16 - 1, isCostly: true }, tokenEnded, (bed, n) =>
    useTokenAfter(bed, () =>
      inTurn(n, async () => {
        await bed.stop(0)
        await bed.start(0)
        await useTokenAfter(bed, () => {})
      }),
    ),
  ),
  limit(
    'HTTP: callers with open requests',
    { max: 256, isCostly: true },
    refused(429, '256 callers'),
    (bed, n) =>
      holding(bed.server().httpAddress as string, n, async (socket, i) => {
        const { token } = (await bed.operate('access.token.create', { user: 'root' })) as { token: string }
        // The last request is no event stream, as those have a limit of their own.
        await ask(
          socket,
          httpGet(i < n ? '/api/v1/watch?key=a' : '/api/v1/kv?prefix=a', `Authorization: Bearer ${token}`),
        )
      }),
  ),
])

const zooKeeperNode: Fixture<ZooKeeperClient> = async (use) => {
  await using bed = await EndpointFixture.open({ endpoints: ['zookeeper'] })
  await holding(bed.address('zookeeper'), 1, async (socket) => use(await ZooKeeperClient.open(socket)))
}

/** ZooKeeper's errors have no message. */
async function answers(expected: string, call: Promise<{ readonly error: string }>): Promise<void> {
  const { error } = await call
  if (error !== expected) fail(error, '')
}

const zooKeeper = table(zooKeeperNode, [
  limit('ZooKeeper: names in a path', { max: 1_000 }, refused('badArguments', ''), (client, n) =>
    answers('noNode', client.set('/a'.repeat(n), '')),
  ),
  // A request within the limit gets an answer. Its other fields take 22 bytes.
  limit('ZooKeeper: bytes of a request', { max: 1_025 * KiB }, refused('connectionLoss', ''), (client, n) =>
    answers('noNode', client.set('/a', text(n - 22))),
  ),
  limit('ZooKeeper: MiB that a multi reads', { max: 16 }, refused('badArguments', ''), async (client, n) => {
    await client.create('/a')
    await client.set('/a', text(MiB - KiB))
    const read = { op: 'getData', body: { path: '/a', watch: false } } as const
    await answers(
      'ok',
      client.call(
        'multiRead',
        upTo(n).map(() => read),
      ),
    )
  }),
])

const s3Endpoint: Fixture<string> = async (use) => {
  // The AWS client takes long to load, and only a costly row needs it.
  const { startEndpoint } = await import('../../src/interop/s3/s3-endpoint.test-support.ts')
  const bed = await startEndpoint()
  await use(bed.origin).finally(() => bed.close())
}

const s3 = table(s3Endpoint, [
  limit('S3: connections', { max: 10_000, isCostly: true }, closed, (origin, n) =>
    besideConnections(origin, n - 1, '', httpGet('/')).catch((error: Error & Refusal) => {
      // The request is not signed, so 403 is its proper answer.
      if (error.code !== 403) throw error
    }),
  ),
])

const gatewayAddress =
  (isSecure: boolean): Fixture<string> =>
  async (use) => {
    const bed = new GatewayTestBed(isSecure)
    await use((await bed.recorder()).gateway.address).finally(() => bed.close())
  }

// The request's other fields count too.
const gateway = table(gatewayAddress(false), [
  limit(
    "gateway: bytes of a request's head",
    { max: 16 * KiB, step: 200 },
    refused(431, '16384'),
    (address, n) => connections(address, 1, httpGet('/', `a: ${text(n - 200)}`)),
  ),
])

const secureGateway = table(gatewayAddress(true), [
  limit('gateway: KiB of a head in HTTP/2', { max: 16 }, refused(431, ''), async (address, n) => {
    const session = connectHttp2(`https://${address}`, { ca: testTls().ca })
    const [head] = await once(session.request({ a: text((n - 1) * KiB) }), 'response').finally(() =>
      session.destroy(),
    )
    if (head[':status'] !== 200) fail(head[':status'], '')
  }),
  limit(
    'gateway: minor version of TLS 1',
    { min: 2 },
    refused('ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION', 'alert'),
    async (address, n) => {
      const versions = {
        minVersion: 'TLSv1',
        maxVersion: `TLSv1.${n}` as SecureVersion,
        ciphers: 'DEFAULT@SECLEVEL=0',
      } as const
      const socket = connectTls({
        socket: await dial(address),
        host: '127.0.0.1',
        ca: testTls().ca,
        ...versions,
      })
      await once(socket, 'secureConnect').finally(() => socket.destroy())
    },
  ),
])

export const endpoints = [
  http,
  operations,
  dns,
  etcd,
  access,
  zooKeeper,
  s3,
  gateway,
  hasOpenssl ? secureGateway : [],
]
