import pg from 'pg'
import { describe, expect, test } from 'vitest'
import { openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { ListeningConnection } from '../../src/engines/postgres/listening-connection.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { expectToEnd } from '../engines/fault-traffic.ts'
import { testServerInTrouble, wait } from '../engines/server-in-trouble.ts'
import { PostgresServer, postgresUnavailable, urlAt } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { slack } from '../engines/slack.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

describe.skipIf(postgresUnavailable() !== undefined)('a real PostgreSQL, in trouble', () => {
  const scene = testServerInTrouble({
    start: () => PostgresServer.start(),
    open: (address, options) => openPostgresStore(world, { url: urlAt(address), ...options }),
    // In hexadecimal digits.
    wireBytesPerByte: 2,
  })

  test('a server that recovers by itself, after one of its processes was killed, has lost nothing', async () => {
    const { server, writer } = scene
    for (let round = 0; round < 2; round++) {
      await server.killBackend()
      await writer.progress(10)
    }
    await scene.expectTruth()
  })

  test('a subscription gives up a silent handshake in a pool without timeouts', async ({
    onTestFinished,
  }) => {
    const proxy = await TcpProxy.start(scene.server.address)
    const pool = new pg.Pool({ connectionString: urlAt(proxy.address) })
    onTestFinished(() => proxy.close().then(() => pool.end()))
    proxy.swallowsNext = true
    const cause = await new Promise((broken) => {
      new ListeningConnection(world, pool).subscribe({
        channel: 'any',
        broken,
        listening() {},
        notified() {},
      })
    })
    expect(String(cause)).toContain("set the pool's connectionTimeoutMillis")
  })

  test('sessions that the server ends cost nothing but time', async () => {
    const { server, writer } = scene
    for (let round = 0; round < 5; round++) {
      await server.query(
        'select pg_terminate_backend(pid) from pg_stat_activity where pid <> pg_backend_pid()',
      )
      await writer.progress(5)
    }
    await scene.expectTruth()
    expect(writer.unknown).toEqual([])
  })

  test('a lease does not end early because the server was away for longer than its time', async () => {
    const { server, store } = scene
    const { lease, ttlMs } = await store.grantLease({ ttlMs: 4_000 * slack })
    await server.kill()
    await wait(ttlMs)
    await server.restart()
    expect(await store.keepLeaseAlive(lease, { timeoutMs: ttlMs })).toEqual({ lease, ttlMs })
    await server.killBackend()
    expect(await store.keepLeaseAlive(lease, { timeoutMs: ttlMs })).toEqual({ lease, ttlMs })
    await expectToEnd(store, lease)
  })
})
