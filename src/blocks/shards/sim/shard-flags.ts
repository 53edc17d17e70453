import { oneOf } from '../../../core/contracts/one-of.ts'
import { divisions, replications } from '../../../core/contracts/shards.ts'
import type { BlockSimulation } from '../../declaration.ts'
import { simulateShards } from './simulate-shards.ts'

/** Declares the shard simulation and its flags for the command line. */
export const simulation: BlockSimulation = {
  about: 'simulate a sharded store under client load, admin operations and faults, one run for each seed',
  takes: {
    '--replication <style>': `replication mode: ${replications.join(', ')} (default: chosen by the seed)`,
    '--by <division>': `partitioning scheme: ${divisions.join(', ')} (default: chosen by the seed)`,
    '--seconds <number>': 'simulated seconds of faults (default: 5 to 12, chosen by the seed)',
  },
  optionsOf: ({ replication, by }: { replication?: string; by?: string }) => ({
    replication: replication === undefined ? undefined : oneOf('--replication', replication, replications),
    by: by === undefined ? undefined : oneOf('--by', by, divisions),
  }),
  run: simulateShards,
}
