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
  /** Classes of faults that may happen; which do, and how often, is drawn. */
  readonly faults: readonly FaultClass[]
  /** Length of the phase under faults in virtual seconds. Default: drawn of 5 to 12. */
  readonly seconds?: number
  /** Default: drawn, as is `by`. */
  readonly replication?: Replication
  readonly by?: Division
  /** A larger shard keeps its keys on disk. Default: none does. */
  readonly cacheBytes?: number
}

/** Everything that one seed decides beforehand. */
export interface ShardConfiguration {
  readonly shards: NewShards
  /** With the defaults filled in. */
  readonly settings: ShardSettings
  /** The styles that a split may give to the new shard. */
  readonly styles: readonly Replication[]
  readonly users: number
  /** They wander from user to user, as cookies do between servers. */
  readonly sessions: number
  readonly thinkMsMean: number
  /** Mean time between two orders of the operator. */
  readonly operatorMsMean: number
  /** Mean time between two faults of the users' own processes; 0 for none. */
  readonly userFaultMsMean: number
  /** Probability that a user dies or stalls within a transaction. */
  readonly strikeRate: number
  readonly maxStalenessMs: number
  readonly linkDelayMsMean: number
  /** The last two nodes hear the others so much later, but not the clients: their copies are near, and behind. */
  readonly lagMs: number
  readonly cluster: StoreConfiguration
}

export function drawShardConfiguration(
  random: SeededRandom,
  options: ShardSimulationOptions,
): ShardConfiguration {
  const drawnSeconds = random.pick([5, 8, 12])
  const { seed, faults, seconds = drawnSeconds } = options
  // One node more than copies, so that a shard has somewhere to move.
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
