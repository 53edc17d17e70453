import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import { parseAddress } from '../../core/contracts/address.ts'
import { advertisedDoor } from '../../cluster/members/member-doors.ts'
import { DoorMeter } from '../../server/metrics/door-meter.ts'
import { type CertificateFiles, hasOpenssl, TestAuthority } from '../../world/certificates.test-support.ts'
import { assertDoorsMayListen } from '../../server/exposure.ts'
import { DoorBed, type DoorBedOptions } from './door-bed.test-support.ts'
import { DoorListener } from './door-listener.ts'
import { Doorway, type DoorwayOptions } from './doorway.ts'

const patient = { timeout: 30_000 }

async function openBed(options: DoorBedOptions = {}): Promise<DoorBed> {
  const bed = await DoorBed.open({ doors: [], ...options })
  onTestFinished(() => bed.close())
  return bed
}

/** A door that greets each caller with one byte. */
async function openDoor(bed: DoorBed, options: Partial<DoorwayOptions> = {}, host = '127.0.0.1') {
  const { node, world } = bed.server()
  const doorway = new Doorway('etcd', { node, world, clusterId: 'test', meter: new DoorMeter(), ...options })
  const origins: CallerOrigin[] = []
  const listener = await doorway.listen(`${host}:0`, (socket, origin) => {
    origins.push(origin)
    socket.resume().write('!')
  })
  onTestFinished(async () => void (await Promise.all([listener.close(), doorway.close()])))
  return { doorway, origins, port: parseAddress(listener.address).port }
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

async function denials(bed: DoorBed): Promise<string[]> {
  const lines = (await bed.server().node.access.audit?.tail(100)) ?? []
  return lines.filter(({ outcome }) => outcome === 'denied').map(({ what }) => what)
}

describe('a door that other machines can reach', () => {
  const exposure = {
    addresses: { etcd: '10.0.0.1:2379' },
    isSecured: false,
    hasTls: false,
    isInsecure: false,
  }
  const local = { ...exposure, addresses: { zookeeper: '127.0.0.1:2181' } }
  /** This machine's own address, in a spelling that does not count as one. */
  const exposed = '[::ffff:127.0.0.1]'

  test('needs a certificate, as does any door of a cluster with a secret', () => {
    expect(() => assertDoorsMayListen(exposure)).toThrow(/--etcd.*--endpoint-cert/)
    expect(() => assertDoorsMayListen({ ...local, isSecured: true })).toThrow(/--zookeeper.*cluster secret/)
    expect(() => assertDoorsMayListen({ ...local, addresses: { etcd: '2379' } })).toThrow(/--etcd.*HOST:PORT/)
    for (const fine of [local, { ...exposure, hasTls: true }, { ...exposure, isInsecure: true }])
      expect(() => assertDoorsMayListen(fine)).not.toThrow()
  })

  test('serves nobody while access control is off, unless it is told to', async () => {
    const bed = await openBed()
    const { port } = await openDoor(bed, {}, exposed)
    expect(await isServed(plain(port))).toBe(false)
    expect(await denials(bed)).toEqual(['etcd.connect'])
    expect(await isServed(plain((await openDoor(bed, { isInsecure: true }, exposed)).port))).toBe(true)

    await bed.operate('access.enable')
    const client = plain(port)
    expect(await isServed(client)).toBe(true)
    await Promise.all([new Promise((resolve) => client.on('close', resolve)), bed.operate('access.disable')])
  })

  test('is advertised at the host of its member where it listens everywhere', () => {
    expect(advertisedDoor('0.0.0.0:2379', 'db-1:7400')).toBe('db-1:2379')
    expect(advertisedDoor('[::]:2379', '[fd00::1]:7400')).toBe('[fd00::1]:2379')
    expect(advertisedDoor('10.1.0.1:2379', 'db-1:7400')).toBe('10.1.0.1:2379')
  })
})

describe.skipIf(!hasOpenssl)('a door with TLS', () => {
  test("needs a certificate of the authority, and signs it in as its user; a node's has no rights", async () => {
    const bed = await openBed({ hasAccessControl: true })
    await bed.addUser('ann', undefined, [{ rights: ['read'], key: 'a', end: 'b' }])
    const authority = new TestAuthority(bed.folder)
    const own = authority.issue('node')
    const { port, origins, doorway } = await openDoor(bed, { tls: { ...own, caFile: authority.caFile } })
    const stranger = new TestAuthority(bed.folder, 'other').issue('ann', 'stranger')
    for (const shown of [undefined, stranger, authority.issue('ann', 'expired', -1)])
      expect(await isServed(secured(port, authority, shown))).toBe(false)
    expect(await denials(bed)).toEqual(['etcd.connect', 'etcd.connect', 'etcd.connect'])

    for (const shown of [authority.issue('ann'), own]) await isServed(secured(port, authority, shown))
    const { nodeKey } = bed.server().node.access
    const principals = await Promise.all(origins.map((origin) => doorway.signIn({ nodeKey }, origin)))
    expect(principals).toEqual([['certificate', 'ann'], ['anonymous']])
    expect(await doorway.signIn({ nodeKey }, { remoteAddress: '127.0.0.1:1' })).toEqual(['anonymous'])
    const { store } = doorway.take(['certificate', 'ann'])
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
    const { port } = await openDoor(bed, { tls })
    expect(await isServed(secured(port, authority))).toBe(false)
    await bed.operate('access.enable')
    expect(await isServed(secured(port, authority))).toBe(true)
    expect(await isServed(plain(port).end('ruok, without TLS'))).toBe(false)
  })

  test('shows a new certificate without a restart', async () => {
    const bed = await openBed()
    const authority = new TestAuthority(bed.folder)
    const { port } = await openDoor(bed, { tls: authority.issue('first', 'door') })
    const shownName = async (): Promise<unknown> => {
      const socket = secured(port, authority)
      await isServed(socket)
      return socket.getPeerCertificate().subject.CN
    }
    expect(await shownName()).toBe('first')
    authority.issue('second', 'door')
    await vi.waitFor(async () => expect(await shownName()).toBe('second'), patient)
  })
})

describe('a door', () => {
  test('takes no more connections than its bound, and again when one has left', async () => {
    const listener = await DoorListener.start({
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
    await vi.waitFor(async () => expect(await isServed(plain(port))).toBe(true), patient)
  })

  test('of a drained node keeps its clients, and takes no new ones', async () => {
    const bed = await openBed()
    const { port, doorway } = await openDoor(bed)
    await isServed(plain(port))
    await bed.server().node.drain(0)
    expect([await isServed(plain(port)), doorway.status?.clients]).toEqual([false, 1])
    bed.server().node.undrain()
    expect(await isServed(plain(port))).toBe(true)
  })

  test('gives each caller its own rate limit', async () => {
    const bed = await openBed({ server: { rateLimits: { requestsPerSecond: 0.001 } } })
    const { doorway } = await openDoor(bed)
    const from = (remoteAddress: string) => () => doorway.count(['anonymous'], { remoteAddress }, 10)
    from('10.0.0.1:1')()
    expect(from('10.0.0.1:2')).toThrow(/rate limit of 10.0.0.1 \(etcd\)/)
    expect(from('10.0.0.2:1')).not.toThrow()
  })

  test('reaches the store of its own node without the network', async () => {
    const bed = await openBed()
    const dials = vi.spyOn(bed.server().world.network, 'connect')
    const { store } = (await openDoor(bed)).doorway.take(['anonymous'])
    await store.txn({ then: [{ op: 'put', key: 'a', value: Uint8Array.of(1) }] })
    expect((await store.range({ key: 'a' })).count).toBe(1)
    expect(dials).not.toHaveBeenCalled()
  })
})
