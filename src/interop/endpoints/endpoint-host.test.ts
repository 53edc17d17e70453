import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import { parseAddress } from '../../core/contracts/address.ts'
import { advertisedEndpoint } from '../../cluster/members/member-endpoints.ts'
import { EndpointMeter } from '../../server/metrics/endpoint-meter.ts'
import { type CertificateFiles, hasOpenssl, TestAuthority } from '../../world/certificates.test-support.ts'
import { assertEndpointsMayListen } from '../../programs/node/exposure.ts'
import { EndpointFixture, type EndpointFixtureOptions } from './endpoint-fixture.test-support.ts'
import { EndpointListener } from './endpoint-listener.ts'
import { EndpointHost, type EndpointHostOptions } from './endpoint-host.ts'
import { takeBackup } from '../../programs/backup/take-backup.ts'

const longWait = { timeout: 30_000 }

async function openBed(options: EndpointFixtureOptions = {}): Promise<EndpointFixture> {
  const bed = await EndpointFixture.open({ endpoints: [], ...options })
  onTestFinished(() => bed.close())
  return bed
}

/** An endpoint that greets each caller with one byte. */
async function openEndpoint(
  bed: EndpointFixture,
  options: Partial<EndpointHostOptions> = {},
  host = '127.0.0.1',
) {
  const { node, world } = bed.server()
  const endpointHost = new EndpointHost('etcd', {
    takeBackup,
    node,
    world,
    clusterId: 'test',
    meter: new EndpointMeter(),
    ...options,
  })
  const origins: CallerOrigin[] = []
  const listener = await endpointHost.listen(`${host}:0`, (socket, origin) => {
    origins.push(origin)
    socket.resume().write('!')
  })
  onTestFinished(async () => void (await Promise.all([listener.close(), endpointHost.close()])))
  return { endpointHost, origins, port: parseAddress(listener.address).port }
}

function isServed(socket: Socket): Promise<boolean> {
  onTestFinished(() => void socket.destroy())
  return new Promise((resolve) => {
    socket.on('data', () => resolve(true)).on('close', () => resolve(false))
    socket.on('error', () => {})
  })
}

const plain = (port: number): Socket => connect(port, '127.0.0.1')

function secured(port: number, { caFile }: TestAuthority, own?: CertificateFiles): TLSSocket {
  const shown = own && { cert: readFileSync(own.certFile), key: readFileSync(own.keyFile) }
  return connectTls({ port, host: '127.0.0.1', ca: readFileSync(caFile), ...shown })
}

async function denials(bed: EndpointFixture): Promise<string[]> {
  const lines = (await bed.server().node.access.audit?.tail(100)) ?? []
  return lines.filter(({ outcome }) => outcome === 'denied').map(({ what }) => what)
}

describe('an endpoint that other machines can reach', () => {
  const exposure = {
    addresses: { etcd: '10.0.0.1:2379' },
    isSecured: false,
    hasTls: false,
    isInsecure: false,
  }
  const local = { ...exposure, addresses: { zookeeper: '127.0.0.1:2181' } }
  /** This machine's own address, in a spelling that does not count as one. */
  const exposed = '[::ffff:127.0.0.1]'

  test('needs a certificate, as does any endpoint of a cluster with a secret', () => {
    expect(() => assertEndpointsMayListen(exposure)).toThrow(/--etcd.*--endpoint-cert/)
    expect(() => assertEndpointsMayListen({ ...local, isSecured: true })).toThrow(
      /--zookeeper.*cluster secret/,
    )
    expect(() => assertEndpointsMayListen({ ...local, addresses: { etcd: '2379' } })).toThrow(
      /--etcd.*HOST:PORT/,
    )
    for (const fine of [local, { ...exposure, hasTls: true }, { ...exposure, isInsecure: true }])
      expect(() => assertEndpointsMayListen(fine)).not.toThrow()
  })

  test('serves nobody while access control is off, unless it is told to', async () => {
    const bed = await openBed()
    const { port } = await openEndpoint(bed, {}, exposed)
    expect(await isServed(plain(port))).toBe(false)
    expect(await denials(bed)).toEqual(['etcd.connect'])
    expect(await isServed(plain((await openEndpoint(bed, { isInsecure: true }, exposed)).port))).toBe(true)

    await bed.operate('access.enable')
    const client = plain(port)
    expect(await isServed(client)).toBe(true)
    await Promise.all([new Promise((resolve) => client.on('close', resolve)), bed.operate('access.disable')])
  })

  test('is advertised at the host of its member where it listens everywhere', () => {
    expect(advertisedEndpoint('0.0.0.0:2379', 'db-1:7400')).toBe('db-1:2379')
    expect(advertisedEndpoint('[::]:2379', '[fd00::1]:7400')).toBe('[fd00::1]:2379')
    expect(advertisedEndpoint('10.1.0.1:2379', 'db-1:7400')).toBe('10.1.0.1:2379')
  })
})

describe.skipIf(!hasOpenssl)('an endpoint with TLS', () => {
  test("needs a certificate of the authority, and signs it in as its user; a node's has no rights", async () => {
    const bed = await openBed({ hasAccessControl: true })
    await bed.addUser('ann', undefined, [{ rights: ['read'], key: 'a', end: 'b' }])
    const authority = new TestAuthority(bed.folder)
    const own = authority.issue('node')
    const { port, origins, endpointHost } = await openEndpoint(bed, {
      tls: { ...own, caFile: authority.caFile },
    })
    const stranger = new TestAuthority(bed.folder, 'other').issue('ann', 'stranger')
    for (const shown of [undefined, stranger, authority.issue('ann', 'expired', -1)])
      expect(await isServed(secured(port, authority, shown))).toBe(false)
    expect(await denials(bed)).toEqual(['etcd.connect', 'etcd.connect', 'etcd.connect'])

    for (const shown of [authority.issue('ann'), own]) await isServed(secured(port, authority, shown))
    const { nodeKey } = bed.server().node.access
    const principals = await Promise.all(origins.map((origin) => endpointHost.signIn({ nodeKey }, origin)))
    expect(principals).toEqual([['certificate', 'ann'], ['anonymous']])
    expect(await endpointHost.signIn({ nodeKey }, { remoteAddress: '127.0.0.1:1' })).toEqual(['anonymous'])
    const { store } = endpointHost.take(['certificate', 'ann'])
    await store.range({ key: 'a' })
    await expect(store.range({ key: 'b' })).rejects.toMatchObject({ code: 'permission-denied' })
  })

  test('takes a client without a certificate only where that is optional, and access control is on', async () => {
    const bed = await openBed()
    const authority = new TestAuthority(bed.folder)
    const tls = {
      ...authority.issue('node'),
      caFile: authority.caFile,
      clientCertificates: 'optional',
    } as const
    const { port } = await openEndpoint(bed, { tls })
    expect(await isServed(secured(port, authority))).toBe(false)
    await bed.operate('access.enable')
    expect(await isServed(secured(port, authority))).toBe(true)
    expect(await isServed(plain(port).end('ruok, without TLS'))).toBe(false)
  })

  test('shows a new certificate without a restart', async () => {
    const bed = await openBed()
    const authority = new TestAuthority(bed.folder)
    const { port } = await openEndpoint(bed, { tls: authority.issue('first', 'endpoint') })
    const shownName = async (): Promise<unknown> => {
      const socket = secured(port, authority)
      await isServed(socket)
      return socket.getPeerCertificate().subject.CN
    }
    expect(await shownName()).toBe('first')
    authority.issue('second', 'endpoint')
    await vi.waitFor(async () => expect(await shownName()).toBe('second'), longWait)
  })
})

describe('an endpoint', () => {
  test('takes no more connections than its bound, and again when one has left', async () => {
    const listener = await EndpointListener.start({
      address: '127.0.0.1:0',
      logger: { log: () => {} },
      connectionsMax: 1,
      objection: () => undefined,
      takesClients: () => true,
      refused: () => {},
      accept: (socket) => void socket.resume().write('!'),
    })
    onTestFinished(() => listener.close())
    const { port } = parseAddress(listener.address)
    const first = plain(port)
    expect([await isServed(first), await isServed(plain(port)), listener.clients]).toEqual([true, false, 1])
    await once(first.end(), 'close')
    await vi.waitFor(async () => expect(await isServed(plain(port))).toBe(true), longWait)
  })

  test('of a drained node keeps its clients, and takes no new ones', async () => {
    const bed = await openBed()
    const { port, endpointHost } = await openEndpoint(bed)
    await isServed(plain(port))
    await bed.server().node.drain(0)
    expect([await isServed(plain(port)), endpointHost.status?.clients]).toEqual([false, 1])
    bed.server().node.undrain()
    expect(await isServed(plain(port))).toBe(true)
  })

  test('gives each caller its own rate limit', async () => {
    const bed = await openBed({ server: { rateLimits: { requestsPerSecond: 0.001 } } })
    const { endpointHost } = await openEndpoint(bed)
    const from = (remoteAddress: string) => () => endpointHost.count(['anonymous'], { remoteAddress }, 10)
    from('10.0.0.1:1')()
    expect(from('10.0.0.1:2')).toThrow(/rate limit of 10.0.0.1 \(etcd\)/)
    expect(from('10.0.0.2:1')).not.toThrow()
  })

  test('reaches the store of its own node without the network', async () => {
    const bed = await openBed()
    const dials = vi.spyOn(bed.server().world.network, 'connect')
    const { store } = (await openEndpoint(bed)).endpointHost.take(['anonymous'])
    await store.txn({ then: [{ op: 'put', key: 'a', value: Uint8Array.of(1) }] })
    expect((await store.range({ key: 'a' })).count).toBe(1)
    expect(dials).not.toHaveBeenCalled()
  })
})
