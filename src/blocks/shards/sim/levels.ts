import { isConvergent, type ShardSettings } from '../../../core/contracts/shards.ts'
import type { ReadOptions } from '../../../core/contracts/store.ts'
import type { ShardConfiguration } from './shard-configuration.ts'

/** The read levels that the simulation checks. `quorum` has R + W > N. `bounded` is eventual with `maxStalenessMs`. */
export type Level = 'linearizable' | 'sequential' | 'causal' | 'session' | 'quorum' | 'bounded' | 'eventual'

export function levelsOf({ replication }: ShardSettings): readonly Level[] {
  if (!isConvergent(replication))
    return ['linearizable', 'sequential', 'causal', 'session', 'bounded', 'eventual']
  return replication === 'quorum'
    ? ['quorum', 'session', 'bounded', 'eventual']
    : ['causal', 'session', 'bounded', 'eventual']
}

export function optionsOf(level: Level, { maxStalenessMs }: ShardConfiguration): ReadOptions {
  if (level === 'quorum') return {}
  return level === 'bounded' ? { consistency: 'eventual', maxStalenessMs } : { consistency: level }
}
