import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { eventually, temporaryFolder } from '../../../../test/engines/servers/server-process.ts'
import { TcpProxy } from '../../../../test/engines/servers/tcp-proxy.ts'
import { ZooKeeperServers, zooKeeperUnavailable } from '../../../../test/engines/servers/zookeeper-servers.ts'
import { createFlags, openAcl, ZooKeeperSession } from '../../../../test/engines/servers/zookeeper-session.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { markerKey } from '../../../server/migration/marker.ts'
import { hasOpenssl, TestAuthority } from '../../../world/certificates.test-support.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { EndpointFixture } from '../../endpoints/endpoint-fixture.test-support.ts'
import { FrameSplitter } from '../jute.ts'
import { operations } from '../records.ts'
import { sourceSettingsOf } from './source-settings.ts'
import { ZooKeeperMigration, type ZooKeeperMigrationOptions } from './zookeeper-migration.ts'

const world = createNodeWorld({ dataFolder: '.' })
const digest = 'ada:secret'
const onlyAda = [{ perms: 31, scheme: 'auth', id: '' }]
const unavailable = zooKeeperUnavailable()

let servers: ZooKeeperServers
let bed: EndpointFixture
let old: ZooKeeperSession
let next: ZooKeeperSession
let tlsEnv: Record<string, string>
let tests = 0
/** Each test has a part of both trees to itself. */
let top: string

interface Run extends Partial<Pick<ZooKeeperMigrationOptions, 'replace' | 'progressed' | 'to'>> {
  readonly address?: string | undefined
  readonly env?: Record<string, string>
}

function begin({
  address = servers.addresses[0],
  env = { ALTHING_ZOOKEEPER_DIGEST: digest },
  ...rest
}: Run = {}): Promise<ZooKeeperMigration> {
  return ZooKeeperMigration.begin({
    from: sourceSettingsOf(`zookeeper://${address}`, top, env),
    to: bed.store,
    world,
    ...rest,
  })
}

async function move(run?: Run) {
  return await (await begin(run)).cutOver()
}

/** Resolves when all is copied. Returns the steps, which go on. */
async function follow(run?: Run): Promise<string[]> {
  const steps: string[] = []
  const migration = await begin({
    ...run,
    progressed: ({ step }) => steps.at(-1) !== step && steps.push(step),
  })
  const stop = new AbortController()
  const following = migration.follow(stop.signal)
  onTestFinished(async () => {
    stop.abort()
    await following
  })
  await Promise.race([following, until(async () => expect(steps).toContain('following'))])
  return steps
}

function until(check: () => Promise<void>): Promise<void> {
  return eventually('the copy follows', 20_000, check)
}

async function expectEqualTrees(): Promise<void> {
  await next.ask('sync', { path: '/' })
  expect(await next.dump(top)).toEqual(await old.dump(top))
}

/** Before the real server: gives `addWatch` a number that it does not know, so that it answers as those before 3.6 do. */
async function startOlderServer(): Promise<string> {
  const server = createServer((client) => {
    const onward = connect(Number(servers.addresses[0]?.split(':')[1]), '127.0.0.1')
    const frames = new FrameSplitter()
    client.on('data', (chunk: Buffer) => {
      frames.push(chunk)
      for (let frame = frames.next(1e6); frame !== undefined; frame = frames.next(1e6)) {
        if (frame.readInt32BE(4) === operations.addWatch.opcode) frame.writeInt32BE(9_999, 4)
        const length = Buffer.alloc(4)
        length.writeInt32BE(frame.length)
        onward.write(Buffer.concat([length, frame]))
      }
    })
    onward.on('error', () => client.destroy()).pipe(client)
    client.on('error', () => undefined).on('close', () => onward.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

function makeCertificates() {
  const { path: folder } = temporaryFolder('certificates')
  const authority = new TestAuthority(folder)
  const [server, client] = [authority.issue('zookeeper'), authority.issue('mover')]
  const keyAndCertFile = join(folder, 'both.pem')
  writeFileSync(keyAndCertFile, Buffer.concat([readFileSync(server.keyFile), readFileSync(server.certFile)]))
  tlsEnv = {
    ALTHING_ZOOKEEPER_TLS_CA: authority.caFile,
    ALTHING_ZOOKEEPER_TLS_CERT: client.certFile,
    ALTHING_ZOOKEEPER_TLS_KEY: client.keyFile,
  }
  return { caFile: authority.caFile, keyAndCertFile }
}

describe.skipIf(unavailable !== undefined)(
  `a migration from ${unavailable ?? 'a real ZooKeeper'}`,
  { timeout: 60_000 },
  () => {
    beforeAll(async () => {
      const tls = hasOpenssl ? makeCertificates() : undefined
      servers = await ZooKeeperServers.start({
        members: 1,
        tls,
        config: { forceSync: 'no' },
        javaFlags: ['-XX:TieredStopAtLevel=1', '-Djute.maxbuffer=8000000'],
      })
      bed = await EndpointFixture.open({ endpoints: ['zookeeper'] })
      old = await ZooKeeperSession.open({ world, address: servers.addresses[0] as string, digest })
      next = await ZooKeeperSession.open({ world, address: bed.address('zookeeper'), digest })
      await old.create('/tests', 'above')
    })

    beforeEach(async () => {
      top = await old.create(`/tests/${++tests}`)
      await bed.store.txn({ then: [{ op: 'delete', key: markerKey }] })
    })

    afterAll(async () => {
      await Promise.all([old.client.close(), next.client.close()])
      await Promise.all([bed.close(), servers.stop()])
    })

    test('keeps data, ACLs, times and versions, and no sequential name comes twice', async () => {
      await old.create(`${top}/null`, null)
      await old.create(`${top}/grüße 100%`, Uint8Array.of(0, 255))
      await old.create(`${top}/secret`, 'x', 0, onlyAda)
      await old.ask('setACL', { path: `${top}/null`, acl: [...openAcl, ...onlyAda], version: 0 })
      for (const text of ['a', 'b', 'c']) await old.set(`${top}/secret`, text)
      await old.create(`${top}/queue`)
      for (let n = 0; n < 5; n++) await old.create(`${top}/queue/n`, '', createFlags.sequential)
      for (const n of [1, 3, 4]) await old.delete(`${top}/queue/n000000000${n}`)
      for (let n = 0; n < 4; n++) await old.create(`${top}/large${n}`, new Uint8Array(1_000_000).fill(n))
      expect(await move()).toMatchObject({ keys: 11, leased: 0, passes: 2 })
      await expectEqualTrees()
      expect(await next.create(`${top}/queue/n`, '', createFlags.sequential)).toBe(`${top}/queue/n0000000005`)
      const set = await next.ask('setData', { path: `${top}/secret`, data: null, version: 3 })
      expect(set.stat.version).toBe(4)
    })

    test('leaves out ephemeral nodes but counts their numbers, and containers and TTL nodes stay', async () => {
      await old.ask('createContainer', { path: `${top}/lock`, data: null, acl: openAcl, flags: 4 })
      await old.ask('createTTL', { path: `${top}/ttl`, data: null, acl: openAcl, flags: 5, ttl: 600_000 })
      await old.create(`${top}/lock/n`, '', createFlags.ephemeral | createFlags.sequential, onlyAda)
      expect(await move({ env: {} })).toMatchObject({ keys: 3, leased: 1 })
      expect(Object.keys(await next.dump(top))).toEqual(['/', '/lock', '/ttl'])
      expect(await next.create(`${top}/lock/n`, '', createFlags.sequential)).toBe(`${top}/lock/n0000000001`)
    })

    test.each(['by a watch', 'by rescans on an older server'])('follows changes %s', async (way) => {
      for (const path of ['/a', '/a/b', '/a/b/c', '/kept']) await old.create(top + path)
      const steps = await follow({ address: way === 'by a watch' ? undefined : await startOlderServer() })
      for (const path of ['/a/b/c', '/a/b', '/a']) await old.delete(top + path)
      for (const path of ['/new', '/new/er']) await old.create(top + path)
      await old.set(`${top}/kept`, 'changed')
      await until(expectEqualTrees)
      expect(steps).toEqual(['copying', 'following'])
      const watches = /zk_watch_count\t(\d+)/.exec(await servers.ask(0, 'mntr'))?.[1]
      expect(watches !== '0').toBe(way === 'by a watch')
    })

    test('finds what changed while the connection was lost', async () => {
      const proxy = await TcpProxy.start(servers.addresses[0] as string)
      onTestFinished(() => proxy.close())
      await old.create(`${top}/gone`)
      const steps = await follow({ address: proxy.address })
      proxy.refuses = true
      proxy.drop()
      await old.delete(`${top}/gone`)
      await old.create(`${top}/came`)
      proxy.refuses = false
      await until(expectEqualTrees)
      expect(steps.slice(0, 4)).toEqual(['copying', 'following', 'reconnecting', 'copying'])
    })

    test('does not hand over while somebody writes, not even to a node that was already compared', async () => {
      await move()
      let writes = 1
      // Each pass ends with a write of the marker, after all nodes have been read.
      const txn: Store['txn'] = async (request, options) => {
        if (request.else !== undefined && writes-- > 0) await old.set(top, `${writes}`)
        return await bed.store.txn(request, options)
      }
      const to = {
        capabilities: bed.store.capabilities,
        txn,
        range: bed.store.range.bind(bed.store),
      } as Store
      await move({ to, replace: true })
      await expectEqualTrees()
      writes = Infinity
      await expect(move({ to, replace: true })).rejects.toThrow(/changed during each of 10 comparison passes/)
    })

    test('hands over while other parts of the same ZooKeeper are written', async () => {
      const writes: Promise<void>[] = []
      await move({ progressed: () => writes.push(old.set('/tests', 'busy')) })
      await Promise.all(writes)
      await expectEqualTrees()
    })

    test('a later run takes over, and a run from another source is refused', async () => {
      const first = await begin()
      const second = await begin({ address: `${servers.addresses[0]},${bed.address('zookeeper')}` })
      await expect(first.cutOver()).rejects.toThrow(/has taken over/)
      await second.cutOver()
      await begin({ replace: true })
      await expect(begin({ address: bed.address('zookeeper') })).rejects.toThrow(/filled from another store/)
    })

    test('nodes of the new store make way only when asked to, and only below the prefix', async () => {
      await move()
      for (const path of [`${top}/extra`, `${top}/extra/deep`, `${top}-beside`]) await next.create(path)
      await expect(begin()).rejects.toThrow(/already has 3 nodes/)
      await move({ replace: true })
      await next.ask('sync', { path: '/' })
      expect(Object.keys(await next.dump(top))).toEqual(['/'])
      await next.ask('exists', { path: `${top}-beside`, watch: false })
    })

    test.each([
      ['cannot be read', 'x', '', onlyAda, 'permission-denied'],
      [
        'hides its ACL',
        'x',
        '',
        [{ perms: 1, scheme: 'world', id: 'anyone' }, ...onlyAda],
        'permission-denied',
      ],
      ['has too much data', 'x', 'd'.repeat(4_300_000), openAcl, 'too-large'],
      ['has too long a path', 'x'.repeat(4_100), '', openAcl, 'too-large'],
    ])('a node that %s stops it with its path', async (_, name, data, acl, code) => {
      await old.create(`${top}/before`)
      const path = await old.create(`${top}/${name}`, data, 0, acl)
      await expect(move({ env: {} })).rejects.toMatchObject({ code, message: expect.stringContaining(path) })
    })

    test.skipIf(!hasOpenssl)('reads over TLS, and trusts only the given authority', async () => {
      const address = servers.securedAddresses[0]
      const stranger = new TestAuthority(temporaryFolder('certificates').path)
      const env = { ...tlsEnv, ALTHING_ZOOKEEPER_TLS_CA: stranger.caFile }
      await expect(begin({ address, env })).rejects.toThrow(/certificate/)
      await move({ address, env: tlsEnv })
      await expectEqualTrees()
    })
  },
)
