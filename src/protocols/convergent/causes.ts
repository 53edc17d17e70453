// Causal consistency across the shards of a leaderless store (Lloyd et al., COPS, 2011).
import type { NodeId } from '../raft/types.ts'

/** A dependency: the client had seen the writes of `writer` in `shard` up to `stamp`. */
export type Cause = readonly [shard: number, writer: NodeId, stamp: number]

/** The dependencies of a write. A client that reads the write must afterwards see them too, in every shard. */
export type Causes = readonly Cause[]

/** In a store with more shards than this, writes carry no causes, which would outweigh most values. */
export const maxCausalShards = 16

/** Twice the most replicas of a shard, as during a move. Only a forged session names more writers. */
export const maxWriters = 18

export const maxCauses = maxCausalShards * maxWriters

/** Keeps the latest stamp of each writer in each shard. Beyond the limit, the oldest stamps are dropped. */
export function mergedCauses(lists: readonly Causes[]): Causes {
  const latest = new Map<string, Cause>()
  for (const causes of lists) {
    for (const cause of causes) {
      const [shard, writer, stamp] = cause
      const name = `${shard}.${writer}`
      if (stamp > (latest.get(name)?.[2] ?? 0)) latest.set(name, cause)
    }
  }
  const all = [...latest.values()]
  return all.length <= maxCauses ? all : all.sort((a, b) => b[2] - a[2]).slice(0, maxCauses)
}
