import type { NodeId } from '../raft/types.ts'

/** A client had seen the writes of `writer` in `shard` up to `stamp`. */
export type Cause = readonly [shard: number, writer: NodeId, stamp: number]

/** What a client had seen when it wrote. Whoever reads the write must not see less afterwards, in any shard (Lloyd and others, *COPS*, 2011). */
export type Causes = readonly Cause[]

/** In a store of more shards, writes carry no causes: they would outweigh most values. */
export const maxCausalShards = 16

/** Twice the most copies of a shard, as during a move. Only a forged session names more writers. */
export const maxWriters = 18

export const maxCauses = maxCausalShards * maxWriters

/** The latest stamp of each writer in each shard. */
export function mergedCauses(lists: readonly Causes[]): Causes {
  const latest = new Map<string, Cause>()
  for (const causes of lists) {
    for (const cause of causes) {
      const name = `${cause[0]}.${cause[1]}`
      if (cause[2] > (latest.get(name)?.[2] ?? 0)) latest.set(name, cause)
    }
  }
  const all = [...latest.values()]
  return all.length <= maxCauses ? all : all.sort((a, b) => b[2] - a[2]).slice(0, maxCauses)
}
