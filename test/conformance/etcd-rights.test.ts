import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { World } from '../../src/core/contracts/world.ts'
import { openEtcdStore } from '../../src/engines/etcd/etcd-store.ts'
import { parseServerVersion, reportsProgressInOrder } from '../../src/engines/etcd/server-version.ts'
import { open } from '../../src/blocks/althing.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { LoopThreads } from '../engines/loop-threads.ts'
import { EtcdFront, type EtcdManners } from '../engines/servers/etcd-front.ts'
import { EtcdServers, etcdUnavailable, quickElections } from '../engines/servers/etcd-servers.ts'
import { allowPrefixes, disableAuthentication } from '../engines/servers/etcd-users.ts'

const nodeWorld = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const world: World = { ...nodeWorld, threads: new LoopThreads(nodeWorld) }
const user = { name: 'app', password: 'secret' }
const own = { key: 'app/', end: 'app0' }

describe.skipIf(etcdUnavailable() !== undefined)('a user of etcd with a few prefixes', () => {
  let servers: EtcdServers
  let address: string

  beforeAll(async () => {
    servers = await EtcdServers.start({ members: 1, flags: { ...quickElections, 'auth-token-ttl': '2' } })
    address = servers.addresses[0] as string
    await allowPrefixes(address, ['app/', '/althing/'])
  })

  afterAll(async () => {
    await servers?.stop()
  })

  async function behind(manners: EtcdManners, use: (address: string) => Promise<void>): Promise<void> {
    const front = await EtcdFront.start(address, manners)
    try {
      await use(front.address)
    } finally {
      front.stop()
    }
  }

  test('has locks, elections, discovery and its own keys', async () => {
    const login = { user: user.name, password: user.password }
    const althing = await open(`etcd://${address}`, { world, ...login })
    const lock = await althing.locks.acquire('one', { ttl: '1m' })
    await lock.txn({ then: [{ op: 'put', key: 'app/fenced', value: new Uint8Array(1) }] })
    await lock.release()
    const led = await althing.elections.campaign('head', { ttl: '1m' })
    await led.resign()
    const registration = await althing.discovery.register({ service: 'api', id: 'a', address: '10.0.0.3:80' })
    const live = althing.discovery.watch('api')
    await live.ready
    expect(live.current.instances).toHaveLength(1)
    await registration.deregister()
    await althing.store.put('app/a', 1)
    await expect(althing.store.put('other', 1)).rejects.toMatchObject({ code: 'permission-denied' })
    await althing.close()
  })

  test('watches its keys from now on, may read nothing at all among its keys, compare alone, list leases, and is told what is compacted', async () => {
    const store = await openEtcdStore(world, { endpoints: [address], user })
    const watch = store.watch(own)[Symbol.asyncIterator]()
    expect((await watch.next()).value).toMatchObject({ kind: 'created' })
    await watch.return?.()
    const { lease } = await store.grantLease({ ttlMs: 60_000 })
    const put = { op: 'put', key: 'app/b', value: new Uint8Array(1), lease } as const
    const { revision } = await store.txn({ then: [put] })
    const nothing = { key: own.key, end: own.key }
    expect(await store.range(nothing)).toMatchObject({ kvs: [], count: 0, revision })
    expect((await store.txn({ then: [{ op: 'delete', ...nothing }] })).succeeded).toBe(true)
    const compare = [{ target: 'version', key: 'app/b', op: '>', value: 0 }] as const
    expect((await store.txn({ compare, then: [] })).succeeded).toBe(true)
    expect((await store.leases()).map((status) => status.lease)).toContain(lease)
    await store.txn({ then: [put] })
    await store.compact(revision + 1)
    await expect(store.range({ key: 'app/b', revision })).rejects.toMatchObject({
      code: 'compacted',
      details: { compactRevision: revision + 1 },
    })
    await store.close()
  })

  test('goes on while its operator has authentication disabled, and after', async () => {
    const put = { then: [{ op: 'put', key: 'app/a', value: new Uint8Array(1) }] } as const
    const store = await openEtcdStore(world, { endpoints: [address], user })
    const { lease } = await store.grantLease({ ttlMs: 60_000 })
    const enable = await disableAuthentication(address)
    await store.txn(put)
    expect((await store.keepLeaseAlive(lease)).lease).toBe(lease)
    const late = await openEtcdStore(world, { endpoints: [address], user })
    await enable()
    for (const each of [store, late]) {
      const { revision } = await each.txn(put)
      const watch = each.watch({ ...own, fromRevision: revision })[Symbol.asyncIterator]()
      expect((await watch.next()).value).toMatchObject({ kind: 'created' })
      await watch.return?.()
      await each.close()
    }
  })

  test('has to say its name, for a watch too', async () => {
    const nobody = await openEtcdStore(world, { endpoints: [address] })
    const watch = nobody.watch({ ...own, fromRevision: 1 })[Symbol.asyncIterator]()
    await expect(watch.next()).rejects.toMatchObject({ code: 'unauthenticated' })
    await nobody.close()
  })

  test('can open a store, and watch, where only root may ask for the version', async () => {
    await behind({ keepsStatusForRoot: true }, async (front) => {
      const store = await openEtcdStore(world, { endpoints: [front], user })
      expect(store.capabilities.leaseSurvivesFailover).toBe(true)
      const watch = store.watch({ ...own, progressMs: 100 })[Symbol.asyncIterator]()
      expect((await watch.next()).value).toMatchObject({ kind: 'created' })
      const { revision } = await store.txn({ then: [{ op: 'put', key: 'app/c', value: new Uint8Array(1) }] })
      let batch = (await watch.next()).value
      // A slow put leaves time for reports of progress.
      while (batch?.kind === 'progress' && batch.revision < revision) batch = (await watch.next()).value
      expect(batch).toMatchObject({ kind: 'events', revision })
      await watch.return?.()
      await store.close()
    })
  })

  test('misses no event behind a proxy that hides the version, and hears of progress where that is safe', async () => {
    await behind({ keepsStatusForRoot: true }, async (front) => {
      const store = await openEtcdStore(world, { endpoints: [front], user })
      const { revision } = await store.txn({ then: [{ op: 'put', key: 'app/e', value: new Uint8Array(1) }] })
      // etcd sends past events every 100 ms, so a request for progress after 50 ms often comes first.
      for (let round = 0; round < 10; round++) {
        const watch = store.watch({ ...own, fromRevision: revision, progressMs: 50 })[Symbol.asyncIterator]()
        expect((await watch.next()).value).toMatchObject({ kind: 'created' })
        expect((await watch.next()).value).toMatchObject({ kind: 'events', revision })
        if (reportsProgressInOrder(parseServerVersion(servers.version)))
          expect((await watch.next()).value).toMatchObject({ kind: 'progress' })
        await watch.return?.()
      }
      await store.close()
    })
  })

  test('keeps its watches where a token that has run out is called a missing right', async () => {
    await behind({ mistakesStaleTokens: '3.5.5' }, async (front) => {
      const store = await openEtcdStore(world, { endpoints: [front], user })
      const { revision } = await store.range({ key: 'app/d' })
      // Twice the time of a token.
      await new Promise((resolve) => setTimeout(resolve, 5_000))
      const watch = store.watch({ ...own, fromRevision: revision + 1 })[Symbol.asyncIterator]()
      expect((await watch.next()).value).toMatchObject({ kind: 'created' })
      await watch.return?.()
      const foreign = store.watch({ key: 'other', fromRevision: revision + 1 })[Symbol.asyncIterator]()
      await expect(foreign.next()).rejects.toMatchObject({ code: 'permission-denied' })
      await store.close()
    })
  })
})
