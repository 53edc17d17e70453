import { oneOf } from '../../../core/contracts/one-of.ts'
import { divisions, replications } from '../../../core/contracts/shards.ts'
import type { BlockSimulation } from '../../declaration.ts'
import { simulateShards } from './simulate-shards.ts'

export const simulation: BlockSimulation = {
  about: 'simulate a sharded store with its users and an operator, one run for each seed',
  takes: {
    '--replication <style>': `${replications.join(', ')} (default: drawn)`,
    '--by <division>': `${divisions.join(', ')} (default: drawn)`,
    '--seconds <number>': 'virtual seconds under faults (default: drawn of 5 to 12)',
  },
  optionsOf: ({ replication, by }: { replication?: string; by?: string }) => ({
    replication: replication === undefined ? undefined : oneOf('--replication', replication, replications),
    by: by === undefined ? undefined : oneOf('--by', by, divisions),
  }),
  run: simulateShards,
}
