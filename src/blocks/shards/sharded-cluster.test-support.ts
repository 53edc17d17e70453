import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { NewShards, ShardAdmin } from '../../core/contracts/shards.ts'
import type { Operation, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterNodeOptions } from '../../cluster/node/cluster-node-options.ts'
import { GrowingCluster, sleep } from '../../cluster/node/growing-cluster.test-support.ts'
import { openShardedStore } from '../open-sharded-store.ts'

export const putting = (key: string, value: string): Extract<Operation, { op: 'put' }> => ({
  op: 'put',
  key,
  value: bytesFromText(value),
})

export interface ShardedScene {
  readonly cluster: GrowingCluster
  readonly world: World
  readonly store: Store
  readonly admin: ShardAdmin
  /** Another client. */
  open(world?: World): Promise<Store>
  /** The ids of the shards, once no keys are on their way. */
  settled(): Promise<number[]>
  /** All keys with their values. */
  all(): Promise<Record<string, string>>
}

/** Runs `body` as a client of the sharded store `s` on a simulated cluster. */
export async function withShards(
  settings: Omit<NewShards, 'name'>,
  body: (scene: ShardedScene) => Promise<void>,
  { seed = 1, nodes = 3, ...options }: { seed?: number; nodes?: number } & Partial<ClusterNodeOptions> = {},
): Promise<void> {
  const cluster = new GrowingCluster(seed, nodes, options)
  await cluster.client(async (world) => {
    const endpoints = cluster.running.map(({ address }) => address)
    const open = (own = world): Promise<Store> =>
      openShardedStore(own, { endpoints, timeoutMs: 20_000, shards: { ...settings, name: 's' } })
    // No group of another model is made before every member has been seen.
    await sleep(world, 1_500)
    const store = await open()
    const admin = (await store.openShards?.()) as ShardAdmin
    const settled = async (): Promise<number[]> => {
      for (; ; await sleep(world, 100)) {
        const { shards, transfers } = await admin.describe('s')
        if (transfers.length === 0) return shards.map(({ id }) => id)
      }
    }
    const all = async (): Promise<Record<string, string>> => {
      const { kvs } = await store.range({ key: '', end: null })
      return Object.fromEntries(kvs.map(({ key, value }) => [key, textFromBytes(value)]))
    }
    await body({ cluster, world, store, admin, open, settled, all })
    await store.close()
  })
}
