// See "Beyond one machine" in docs/internals/agora.md for the assumptions.
import type { RunFigures } from './figures.ts'

const coresPerMachine = 16
/** The rest is for recovering from a failure. */
const utilisation = 0.5
/** Of the time of three nodes. */
const leaderShare = 0.5
/** In the simulator, 100 machines with three replicas reach a speedup of 22, of an ideal 33. */
const shardEfficiency = 22 / 33

type Costs = RunFigures['cpuMicroseconds']

/** The rate at which the leader of one store uses a whole core. */
export function leaderLimit({ node }: Costs): number {
  return 1e6 / (node * leaderShare)
}

export function capacityFor(
  rate: number,
  costs: Costs,
): { readonly machines: number; readonly shards: number } {
  const cores = (rate * (costs.node / shardEfficiency + costs.worker + costs.gateway)) / 1e6
  return {
    machines: Math.ceil(cores / utilisation / coresPerMachine),
    shards: Math.ceil(rate / (leaderLimit(costs) * utilisation * shardEfficiency)),
  }
}
