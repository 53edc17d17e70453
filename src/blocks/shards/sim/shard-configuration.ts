import {
  type Division,
  divisions,
  isConvergent,
  type NewShards,
  orderedReplications,
  type Replication,
  replications,
  type ShardSettings,
} from '../../../core/contracts/shards.ts'
import { checkNewShards } from '../model/shard-settings.ts'
import {
  calm,
  drawConfiguration,
  type StoreConfiguration,
} from '../../../testing/store-simulation/configuration.ts'
import type { FaultClass } from '../../../testing/world/fault-classes.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { allKeys } from './keys.ts'
import { bareStore } from '../../../testing/recipe-simulation/workload-configuration.ts'

export interface ShardSimulationOptions {
  readonly seed: number
  /** The classes of faults that may happen. The seed decides which do, and how often. */
  readonly faults: readonly FaultClass[]
  /** The length of the fault phase, in simulated seconds. Default: 5 to 12, chosen by the seed. */
  readonly seconds?: number
  /** Default: chosen by the seed, as is `by`. */
  readonly replication?: Replication
  readonly by?: Division
  /** The memory for a shard's keys. A larger shard keeps them on disk. Default: no limit. */
  readonly cacheBytes?: number
}

/** The parameters of a shard simulation, which the seed decides before it starts. */
export interface ShardConfiguration {
  readonly shards: NewShards
  /** `shards`, with the defaults filled in. */
  readonly settings: ShardSettings
  /** The replication modes that a split may give to the new shard. */
  readonly styles: readonly Replication[]
  readonly users: number
  /** The number of sessions. They move between users, as cookies do between servers. */
  readonly sessions: number
  readonly thinkMsMean: number
  /** The mean time between the operator's actions. */
  readonly operatorMsMean: number
  /** The mean time between faults of the users' processes, or 0 for none. */
  readonly userFaultMsMean: number
  /** The probability that a user dies or stalls during a transaction. */
  readonly strikeRate: number
  readonly maxStalenessMs: number
  readonly linkDelayMsMean: number
  /** The extra delay from other nodes to the last two. Their replicas are thus close to the clients, but stale. */
  readonly lagMs: number
  readonly cluster: StoreConfiguration
}

export function drawShardConfiguration(
  random: SeededRandom,
  options: ShardSimulationOptions,
): ShardConfiguration {
  const drawnSeconds = random.pick([5, 8, 12])
  const { seed, faults, seconds = drawnSeconds } = options
  // At least one node more than replicas, so that a shard has somewhere to move.
  const shape = { ...bareStore, nodes: random.pick([4, 4, 5]), cacheBytes: options.cacheBytes }
  const cluster = drawConfiguration(random.fork('store'), { seed, faults, seconds, shape })
  const shards = drawShards(random.fork('shards'), options)
  const { settings } = checkNewShards(shards)
  const isMixed = random.chance(0.3) && options.replication === undefined
  return {
    shards,
    settings,
    styles: isMixed ? orderedReplications : [settings.replication],
    users: random.integer(2, 4),
    sessions: random.integer(2, 4),
    thinkMsMean: random.pick([100, 300, 600]),
    operatorMsMean: random.pick([400, 1_500, 4_000]),
    userFaultMsMean: faults.length === 0 ? 0 : random.pick([0, 800, 2_500]),
    strikeRate: faults.length === 0 ? 0 : random.pick([0, 0.05, 0.2]),
    maxStalenessMs: random.pick([50, 300, 1_000]),
    linkDelayMsMean: random.pick([0.1, 0.1, 2, 10]),
    lagMs: random.pick([0, 15, 50]),
    cluster: { ...cluster, faultPlan: calm(cluster.faultPlan, random.pick([2, 4, 16])) },
  }
}

function drawShards(random: SeededRandom, options: ShardSimulationOptions): NewShards {
  const drawn = { replication: random.pick(replications), by: random.pick(divisions) }
  const { replication = drawn.replication, by = drawn.by } = options
  const count = random.integer(2, 3)
  const isFixed = isConvergent(replication)
  return {
    name: 'simulated',
    replication,
    by,
    count,
    ...(by === 'range' && { boundaries: random.shuffle(allKeys.slice(1)).slice(0, count - 1) }),
    onPartition: random.pick(['refuse', 'read-only', isFixed ? 'continue' : 'read-only'] as const),
    ...(!isFixed && { splitCallsPerSecond: random.pick([0, 0, 0, 15]) }),
    ...((replication === 'primary-backup' || replication === 'chain') && {
      minInSync: random.pick([1, 2, 2]),
    }),
  }
}
