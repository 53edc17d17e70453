import { tmpdir } from 'node:os'
import { openPostgresStore } from '../../../src/blocks/open-outside-stores.ts'
import { NodeLogger } from '../../../src/world/logger.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { PostgresServer, urlAt } from '../../engines/servers/postgres-server.ts'
import { TcpProxy } from '../../engines/servers/tcp-proxy.ts'
import type { TestBed } from '../register.ts'

/** A real PostgreSQL, reached through a proxy that can break connections. */
export async function openPostgresBed(): Promise<TestBed> {
  const world = createNodeWorld({ dataFolder: tmpdir(), logger: new NodeLogger('error') })
  const server = await PostgresServer.start()
  const proxy = await TcpProxy.start(server.address)
  return {
    world,
    open: () =>
      openPostgresStore(world, {
        url: urlAt(proxy.address),
        timeoutMs: 120_000,
        // Compaction is the suite's: one by the engine itself would make older reads a matter of chance.
        keepRevisions: 0,
        keepMs: 0,
      }),
    restart: async () => {
      await server.kill()
      await server.restart()
    },
    cut: () => proxy.drop(),
    [Symbol.asyncDispose]: async () => {
      await proxy.close()
      await server.stop()
    },
  }
}
