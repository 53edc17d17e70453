import { readFileSync } from 'node:fs'
import tls from 'node:tls'
import { Cluster, Redis } from 'ioredis'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type ConnectionOptions, Queue, Worker } from '../../src/interop/bullmq/index.ts'
import { type Althing, open } from '../../src/index.ts'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { startCluster, startSentinel } from '../engines/servers/redis-set-ups.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { waitFor } from '../levels/wait-for.ts'

const world = createNodeWorld({ dataFolder: '.', logger: { log: () => undefined } })
// With `skip: false`, a test would run in spite of its tag.
const overTls = hasOpenssl ? { tags: 'long' } : { skip: true }
const user = 'app on >old ~* &* +@all'

function stoppedAtEnd<Server extends { stop(): Promise<unknown> }>(server: Server): Server {
  onTestFinished(async () => void (await server.stop()))
  return server
}

async function opened(url: string): Promise<Althing> {
  const althing = await open(url, { world, timeout: '30s' })
  onTestFinished(() => althing.close())
  return althing
}

function privateAuthority() {
  const folder = temporaryFolder('redis-tls')
  onTestFinished(folder.remove)
  const authority = new TestAuthority(folder.path)
  const { certFile, keyFile } = authority.issue('redis')
  return {
    ca: readFileSync(authority.caFile),
    settings: async () => ({
      user,
      'repl-diskless-sync-delay': '0',
      'tls-port': String(await reservePorts(1)),
      'tls-cert-file': certFile,
      'tls-key-file': keyFile,
      'tls-ca-cert-file': authority.caFile,
      'tls-auth-clients': 'no',
      'tls-replication': 'yes',
      'tls-cluster': 'yes',
    }),
    /** Has the effect of `NODE_EXTRA_CA_CERTS`, which Node.js reads only at its start. */
    trust: () => {
      const [connect, ca] = [tls.connect, readFileSync(authority.caFile)]
      const spy = vi
        .spyOn(tls, 'connect')
        .mockImplementation((options: unknown) => connect({ ...(options as object), ca }))
      onTestFinished(() => spy.mockRestore())
    },
  }
}

async function tlsAddressOf(server: RedisServer): Promise<string> {
  return `127.0.0.1:${/\d+/.exec(JSON.stringify(await server.command('config', 'get', 'tls-port')))?.[0]}`
}

/** Uses many slots, and pub/sub. */
async function expectShared(a: Althing, b: Althing, name: string): Promise<void> {
  const [ours, theirs] = [a.caches.open(name), b.caches.open(name, { waitTimeout: '1m' })]
  for (const key of 'abcdefghijkl') {
    await ours.set(key, key)
    expect(await theirs.get(key)).toBe(key)
  }
  await b.bus.reply(name, () => 'pong')
  await waitFor(async () => expect(await a.bus.request(name, 'ping')).toBe('pong'))
}

describe.skipIf(redisUnavailable() !== undefined)('Redis', () => {
  test('serves both passwords during a rotation, and refuses the old one at its next connection', async () => {
    const server = stoppedAtEnd(await RedisServer.start({ user }))
    const before = await opened(`redis://app:old@${server.address}`)
    await server.command('acl', 'setuser', 'app', '>new')
    const after = await opened(`redis://app:new@${server.address}`)
    await expectShared(before, after, 'both')
    await server.command('acl', 'setuser', 'app', '<old')
    const cache = before.caches.open('old', { waitTimeout: '1m' })
    await cache.set('k', 1)
    await server.command('client', 'kill', 'user', 'app')
    await expect(cache.set('k', 2)).rejects.toMatchObject({ code: 'unauthenticated' })
    expect(await after.caches.open('old', { waitTimeout: '1m' }).get('k')).toBe(1)
    await server.command('acl', 'setuser', 'app', '>old')
    await waitFor(() => cache.set('k', 3))
  })

  test(
    'follows a planned failover over TLS, and prints nothing about a Sentinel that is down',
    overTls,
    async () => {
      const printed = vi.spyOn(console, 'error')
      onTestFinished(() => printed.mockRestore())
      const { settings, trust } = privateAuthority()
      const primary = stoppedAtEnd(await RedisServer.start(await settings()))
      const address = await tlsAddressOf(primary)
      const replica = stoppedAtEnd(await RedisServer.replicaOf({ address }, await settings()))
      const own = await settings()
      const { server: sentinel } = stoppedAtEnd(await startSentinel({ address }, own))
      const listed = `127.0.0.1:${own['tls-port']}`
      await expect(open(`rediss://app:old@${listed}`, { world, timeout: '2s' })).rejects.toThrow(
        'certificate',
      )
      trust()
      const url = `rediss://app:old@127.0.0.1:${String(await reservePorts(1))},${listed}`
      const [a, b] = [await opened(url), await opened(url)]
      await expectShared(a, b, 'before')
      // Only the Sentinel's announcement can now make clients leave the old primary.
      await primary.command('acl', 'setuser', 'default', '-slaveof', '-replicaof', '-client')
      await waitFor(() => sentinel.command('sentinel', 'failover', 'main'))
      for (const [i, client] of [a, b].entries()) {
        const cache = client.caches.open('moved')
        await waitFor(async () => {
          expect(await replica.command('info')).toContain('role:master')
          await cache.set(`${i}`, 1)
          expect(await replica.command('exists', `{althing}:c/moved/${i}`)).toBe(1)
        })
      }
      await expectShared(a, b, 'after')
      await Promise.all([a.close(), b.close()])
      await waitFor(async () => expect(await sentinel.command('client', 'list')).not.toContain('user=app'))
      expect(printed).not.toHaveBeenCalled()
    },
  )

  test('reaches all nodes of a Cluster over TLS, also after a failover', overTls, async () => {
    const { settings, trust } = privateAuthority()
    const cluster = stoppedAtEnd(await startCluster(undefined, settings))
    const url = `rediss://app:old@${await tlsAddressOf(cluster.primaries[0] as RedisServer)}`
    await expect(open(url, { world, timeout: '2s' })).rejects.toThrow('certificate')
    trust()
    const [a, b] = [await opened(url), await opened(url)]
    expect(a.raw.plainKeys?.partitions).toBe(64)
    await expectShared(a, b, 'before')
    await cluster.failOver?.()
    await expectShared(a, b, 'after')
  })
})

describe.skipIf(redisUnavailable())('althing/bullmq connects', () => {
  const addressIn = (text: string) => ({ host: '127.0.0.1', port: Number(text.split(':').at(-1)) })

  /** A job that is added by URL reaches a worker with each connection. */
  async function expectSameQueue(url: string, ...connections: ConnectionOptions[]): Promise<void> {
    vi.stubEnv('ALTHING_ACCEPT', 'linearizable,lease-survives-failover,fencing')
    onTestFinished(() => void vi.unstubAllEnvs())
    await using queue = new Queue('mail', { connection: url })
    for (const connection of connections) {
      await using _ = new Worker('mail', async () => {}, { connection })
      const job = await queue.add('send', {})
      await waitFor(async () => expect(await job.getState()).toBe('completed'))
    }
  }

  test('with the options of ioredis', async () => {
    const folder = temporaryFolder('socket')
    onTestFinished(folder.remove)
    const path = `${folder.path}/s`
    const server = stoppedAtEnd(await RedisServer.start({ unixsocket: path }))
    const address = { ...addressIn(server.address), db: 2 }
    await expectSameQueue(
      `redis://${server.address}/2`,
      { ...address, tls: false, password: null, maxRetriesPerRequest: 3, reconnectOnError: () => true },
      { path, db: 2, port: Number(await reservePorts(1)) },
      new Redis({ ...address, username: 'app', password: '', lazyConnect: true }),
    )
    await using named = new Queue('mail', { connection: { ...address, family: 0, connectionName: 'api' } })
    await named.waitUntilReady()
    expect(await server.command('client', 'list')).toContain('name=api')
  })

  test('with a private CA', { skip: !hasOpenssl }, async () => {
    const { settings, ca } = privateAuthority()
    const server = stoppedAtEnd(await RedisServer.start(await settings()))
    const address = await tlsAddressOf(server)
    await expectSameQueue(
      server.url,
      { ...addressIn(address), tls: { ca } },
      { url: `rediss://${address}`, tls: { ca } },
    )
  })

  test('through Sentinel, and with the client of a Cluster', { tags: 'long' }, async () => {
    const primary = stoppedAtEnd(await RedisServer.start({ 'repl-diskless-sync-delay': '0' }))
    stoppedAtEnd(await RedisServer.replicaOf(primary))
    const sentinels = [addressIn(stoppedAtEnd(await startSentinel(primary)).server.address)]
    await expectSameQueue(primary.url, { sentinels, name: 'main', port: Number(await reservePorts(1)) })
    const { url, primaries } = stoppedAtEnd(await startCluster())
    await expectSameQueue(
      url,
      new Cluster(
        primaries.map(({ address }) => addressIn(address)),
        { lazyConnect: true },
      ),
    )
  })
})
