import { isConvergent, type ShardAdmin, type ShardsStatus } from '../../../core/contracts/shards.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'
import type { Survival } from '../../../testing/store-simulation/survival.ts'
import { allKeys } from './keys.ts'
import type { ShardUser } from './shard-user.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

const maxShards = 5
/** The expected rejections: another change is in progress or was faster, or the shard cannot be split there. */
const refusals = ['conflict', 'not-found', 'invalid-argument']

type Action = 'splits' | 'merges' | 'assigns' | 'grows' | 'moves'

/** A simulated operator, who splits, merges and moves shards while the users work. */
export class Operator {
  readonly counts: Record<Action, number> = { splits: 0, merges: 0, assigns: 0, grows: 0, moves: 0 }
  readonly #cluster: StoreCluster
  readonly #survival: Survival

  constructor(cluster: StoreCluster, survival: Survival) {
    this.#cluster = cluster
    this.#survival = survival
  }

  async work(user: ShardUser, admin: ShardAdmin, onBegun: () => Promise<void>): Promise<void> {
    const { configuration, random } = user
    for (;;) {
      await think(user, configuration.operatorMsMean)
      if (user.isStopping()) return
      const status = await attempt(user, () => admin.describe(configuration.settings.name))
      if (status === undefined) continue
      const [action, perform] = random.pick(this.#actions(user, admin, status))
      const resumeDiskFaults = this.#survival.keepQuiet(10_000)
      if ((await attempt(user, () => perform().then(() => true), refusals)) === undefined) continue
      resumeDiskFaults()
      this.counts[action]++
      if (random.chance(0.5)) await onBegun()
    }
  }

  #actions(
    { random, configuration }: ShardUser,
    admin: ShardAdmin,
    { shards, settings }: ShardsStatus,
  ): [Action, () => Promise<unknown>][] {
    const { name, by, replicas } = settings
    const [shard, other] = random.shuffle(shards.map(({ id }) => id)) as [number, number?]
    const key = random.pick(allKeys)
    const nodes = this.#cluster.founders.map(({ id }) => id).filter((id) => !this.#cluster.isOut(id))
    const actions: [Action, () => Promise<unknown>][] = [
      ['moves', () => admin.move(name, shard, random.shuffle(nodes).slice(0, replicas))],
    ]
    if (isConvergent(settings.replication)) return actions
    if (other !== undefined) actions.push(['merges', () => admin.merge(name, shard, other)])
    if (by === 'directory')
      actions.push(['assigns', () => admin.assign(name, key.split('/')[0] as string, shard)])
    if (shards.length >= maxShards) return actions
    const at = by === 'range' && random.chance(0.3) ? key : undefined
    actions.push([
      'splits',
      () => admin.split(name, shard, { at, replication: random.pick(configuration.styles) }),
    ])
    if (by === 'consistent-hash') actions.push(['grows', () => admin.grow(name)])
    return actions
  }
}
