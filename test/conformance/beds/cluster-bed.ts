import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { NewShards } from '../../../src/core/contracts/shards.ts'
import type { World } from '../../../src/core/contracts/world.ts'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { SeededRandom } from '../../../src/testing/world/seeded-random.ts'
import { NodeLogger } from '../../../src/world/logger.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { CuttableNetwork, RunningCluster } from '../../engines/servers/cluster-nodes.ts'
import type { TestBed } from '../register.ts'
import { openClusterStore } from '../../../src/blocks/open-stores.ts'
import { openShardedStore } from '../../../src/blocks/open-sharded-store.ts'

const size = 3

/** A cluster of three nodes in this process, each with its folder, over TCP on the loopback. With `shards` the store is that sharded one. */
export async function openClusterBed(shards?: NewShards): Promise<TestBed> {
  const folder = await mkdtemp(join(tmpdir(), 'althing-conformance-'))
  const world = createNodeWorld({ dataFolder: folder, logger: new NodeLogger('error') })
  const ports = await reservePorts(size)
  const members = ports.map((port, i) => ({ id: i + 1, address: `127.0.0.1:${port}` }))
  const cluster = new RunningCluster(world, members)
  await cluster.startAll()
  const network = new CuttableNetwork(world.network)
  const clientWorld: World = { ...world, network }
  const endpoints = members.map(({ address }) => address)
  return {
    // The cases draw their keys from it, and the keys decide which shards a case meets.
    world: shards === undefined ? world : { ...world, random: new SeededRandom('conformance') },
    open: async () => {
      if (shards !== undefined)
        return await openShardedStore(clientWorld, { endpoints, timeoutMs: 120_000, shards })
      const store = openClusterStore(clientWorld, { endpoints, timeoutMs: 120_000 })
      await store.connect()
      return store
    },
    restart: async () => {
      await cluster.stopAll()
      await cluster.startAll()
    },
    failover: () => cluster.replaceLeader(),
    cut: () => network.cut(),
    [Symbol.asyncDispose]: async () => {
      await cluster.stopAll()
      await rm(folder, { recursive: true })
    },
  }
}
