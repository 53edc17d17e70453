import { isConvergent, type ShardAdmin, type ShardsStatus } from '../../../core/contracts/shards.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'
import type { Survival } from '../../../testing/store-simulation/survival.ts'
import { allKeys } from './keys.ts'
import type { ShardUser } from './shard-user.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

const maxShards = 5
/** Another change is under way, or was faster; or the shard cannot be cut there. */
const refusals = ['conflict', 'not-found', 'invalid-argument']

type Order = 'splits' | 'merges' | 'assigns' | 'grows' | 'moves'

/** Splits, merges and moves shards while users work. */
export class Operator {
  readonly counts: Record<Order, number> = { splits: 0, merges: 0, assigns: 0, grows: 0, moves: 0 }
  readonly #cluster: StoreCluster
  readonly #survival: Survival

  constructor(cluster: StoreCluster, survival: Survival) {
    this.#cluster = cluster
    this.#survival = survival
  }

  async work(user: ShardUser, admin: ShardAdmin, begun: () => Promise<void>): Promise<void> {
    const { configuration, random } = user
    for (
      await think(user, configuration.operatorMsMean);
      !user.isStopping();
      await think(user, configuration.operatorMsMean)
    ) {
      const status = await attempt(user, () => admin.describe(configuration.settings.name))
      if (status === undefined) continue
      const [order, give] = random.pick(this.#orders(user, admin, status))
      const endQuiet = this.#survival.keepQuiet(10_000)
      if ((await attempt(user, () => give().then(() => true), refusals)) === undefined) continue
      endQuiet()
      this.counts[order]++
      if (random.chance(0.5)) await begun()
    }
  }

  #orders(
    { random, configuration }: ShardUser,
    admin: ShardAdmin,
    { shards, settings }: ShardsStatus,
  ): [Order, () => Promise<unknown>][] {
    const { name, by, replicas } = settings
    const [shard, other] = random.shuffle(shards.map(({ id }) => id)) as [number, number?]
    const key = random.pick(allKeys)
    const nodes = this.#cluster.founders.map(({ id }) => id).filter((id) => !this.#cluster.isOut(id))
    const orders: [Order, () => Promise<unknown>][] = [
      ['moves', () => admin.move(name, shard, random.shuffle(nodes).slice(0, replicas))],
    ]
    if (isConvergent(settings.replication)) return orders
    if (other !== undefined) orders.push(['merges', () => admin.merge(name, shard, other)])
    if (by === 'directory')
      orders.push(['assigns', () => admin.assign(name, key.split('/')[0] as string, shard)])
    if (shards.length >= maxShards) return orders
    const at = by === 'range' && random.chance(0.3) ? key : undefined
    orders.push([
      'splits',
      () => admin.split(name, shard, { at, replication: random.pick(configuration.styles) }),
    ])
    if (by === 'consistent-hash') orders.push(['grows', () => admin.grow(name)])
    return orders
  }
}
