import { BTree } from '../../../core/base/btree.ts'
import { isConvergent } from '../../../core/contracts/shards.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { ShardKeys } from '../model/shard-keys.ts'
import type { MappedShard, ShardMap } from '../model/shard-map.ts'
import { ShardModel } from '../model/shard-model.ts'
import { shardSnapshot } from '../model/shard-snapshot.ts'
import { CopyState } from '../../../protocols/convergent/copy-state.ts'

/** A sharded store of the new cluster. */
export interface RestoredShards {
  readonly map: ShardMap
  /** At which the clocks of its shards begin. */
  readonly revision: number
  /** The first number that a shard gives to a client's session. */
  readonly nextSession: number
  /** Otherwise the identity of its files is left out, as for any store. */
  readonly hasFileBytes: boolean
}

/** Makes the first state of one shard. */
export interface ShardBuilder {
  add(kv: KeyValue): void
  snapshot(): Iterable<Uint8Array>
}

/** Stands for all who wrote before the backup. No node has this id. */
const restoredWriter = 0

/** The map with the boundaries that held when it was saved. Transfers are given up: their keys stay with the shard that served them. */
export function restoredMap(map: ShardMap, revision: number): ShardMap {
  const shards = map.shards.filter(({ spans }) => spans.length > 0)
  return { ...map, shards, transfers: [], forgottenRevision: revision }
}

export function builderOf(store: RestoredShards, shard: MappedShard): ShardBuilder {
  return isConvergent(shard.replication) ? convergentBuilder(store) : orderedBuilder(store, shard)
}

function orderedBuilder({ map, revision, nextSession }: RestoredShards, shard: MappedShard): ShardBuilder {
  const { spans, epoch, since } = shard
  const model = new ShardModel({ sessions: new BTree(), nextSession, uses: 0 })
  model.clock = revision
  model.keys = new ShardKeys({ by: map.settings.by, spans, epoch, since, hasStrangers: false }, revision)
  return {
    add(kv) {
      // Copies that were read without a quorum may disagree on who has a key.
      if (kv.modRevision > (model.keys.get(kv.key)?.modRevision ?? 0)) model.keys.place(kv)
    },
    snapshot: () => shardSnapshot(model),
  }
}

function convergentBuilder({ map }: RestoredShards): ShardBuilder {
  const state = new CopyState()
  const keepsSiblings = map.settings.conflicts === 'keep-siblings'
  return {
    add({ key, value, modRevision }) {
      const known = state.get(key)?.versions ?? []
      // Siblings follow their winner, and each needs a name of its own.
      const stamp = Math.min(modRevision, (known.at(-1)?.stamp ?? Number.POSITIVE_INFINITY) - 1)
      const versions = [...known, { writer: restoredWriter, stamp, value, after: [] }]
      const seen = new Map([[restoredWriter, known[0]?.stamp ?? stamp]])
      state.set(key, { seen, versions, keepsSiblings })
      state.hearOf(restoredWriter, stamp)
    },
    snapshot() {
      state.know(state.top)
      return state.snapshot()
    },
  }
}
