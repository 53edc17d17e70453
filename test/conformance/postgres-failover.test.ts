import { describe, expect, test } from 'vitest'
import { openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { open } from '../../src/blocks/althing.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { LoopThreads } from '../engines/loop-threads.ts'
import { PostgresServer, postgresUnavailable, urlAt } from '../engines/servers/postgres-server.ts'
import { eventually } from '../engines/servers/server-process.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const nodeWorld = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
// A thread loads what is built; the sources run in this loop.
const world = { ...nodeWorld, threads: new LoopThreads(nodeWorld) }
const timeoutMs = waitTimeoutMs

/** Connections of a store that this server has. */
async function clientsOf(server: PostgresServer): Promise<number> {
  const [row] = await server.query(
    `select count(*)::int as clients from pg_stat_activity where application_name = 'althing'`,
  )
  return row?.['clients'] as number
}

describe.skipIf(postgresUnavailable() !== undefined)('a PostgreSQL with a standby', () => {
  test('a client that has come to the standby leaves it, with renewals, writes and reads', async () => {
    const primary = await PostgresServer.start()
    const proxy = await TcpProxy.start(primary.address)
    const store = await openPostgresStore(world, { url: urlAt(proxy.address), timeoutMs })
    const { lease } = await store.grantLease({ ttlMs: 600_000 })
    const standby = await primary.standby()
    try {
      proxy.target = standby.address
      proxy.drop()
      const put = { op: 'put', key: 'a', value: new Uint8Array(1), lease } as const
      const calls = Promise.all([
        store.keepLeaseAlive(lease),
        store.txn({ then: [put] }),
        store.range({ key: 'a', end: 'b' }),
        store.range({ key: 'b' }),
      ])
      await Promise.race([calls, expect.poll(() => clientsOf(standby)).toBeGreaterThan(0)])
      // Connections that lead to the standby stay as they are.
      proxy.target = primary.address
      const [renewed, written] = await calls
      expect(renewed.lease).toBe(lease)
      expect(written.revision).toBe(2)
      expect((await store.range({ key: 'a' })).count).toBe(1)
    } finally {
      await store.close()
      await proxy.close()
      await standby.stop()
      await primary.stop()
    }
  })
})

describe.skipIf(postgresUnavailable() !== undefined)('several PostgreSQL servers', () => {
  test('are searched for the primary, also when another has become it: a synchronous one keeps the locks', async () => {
    const primary = await PostgresServer.start()
    const standby = await primary.standby()
    await primary.set('synchronous_standby_names', '*')
    const servers = `postgres://postgres@${standby.address},${primary.address}/postgres`
    const program = await open(servers, { world, timeout: '5m' })
    try {
      expect(program.raw.capabilities).toMatchObject({ linearizable: true, leaseSurvivesFailover: true })
      const lock = await program.locks.acquire('one', { ttl: '10m' })
      await program.store.put('a', 1)
      const watch = program.store.watch('a', { fromRevision: 1 })[Symbol.asyncIterator]()
      await eventually('the standby has it all', waitTimeoutMs, async () => {
        const revision = 'select revision::int from althing.meta'
        expect(await standby.query(revision)).toEqual(await primary.query(revision))
      })
      const leases = await program.raw.leases()
      await primary.kill()
      await standby.query('select pg_promote()')
      await program.store.put('a', 2)
      expect(lock.lost.aborted).toBe(false)
      for (const { lease } of leases) await program.raw.keepLeaseAlive(lease)
      await lock.txn({ then: [{ op: 'put', key: 'fenced', value: new Uint8Array(1) }] })
      expect((await watch.next()).value).toMatchObject({ type: 'put', item: { value: 1 } })
      expect((await watch.next()).value).toMatchObject({ type: 'put', item: { value: 2 } })
      await watch.return?.()
      await lock.release()
    } finally {
      await program.close()
      await standby.stop()
      await primary.stop()
    }
  })
})

describe.skipIf(postgresUnavailable() !== undefined)('a PostgreSQL that speaks German', () => {
  test('refuses a write, and the client knows that nothing has happened', async ({ skip }) => {
    const server = await PostgresServer.startInGerman()
    if (server === undefined) return skip('there is no localedef (Debian package locales)')
    const store = await openPostgresStore(world, { url: server.url, timeoutMs })
    try {
      const put = { then: [{ op: 'put', key: 'a', value: new Uint8Array(1) }] } as const
      await store.txn(put)
      await server.query('alter table althing.keys rename to gone')
      await expect(store.txn(put)).rejects.toMatchObject({
        code: 'not-found',
        outcome: 'none',
        message: expect.stringContaining('existiert nicht') as string,
      })
      await server.query('alter table althing.gone rename to keys')
      expect((await store.txn(put)).revision).toBe(3)
    } finally {
      await store.close()
      await server.stop()
    }
  })
})
