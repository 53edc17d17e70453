// A node applies nothing after a restart until it hears of a quorum, so its model is as old as its snapshot. A backup without a quorum
// therefore replays the rest of the log on a scratch model. That may include the last writes that were never acknowledged.
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeLogCommand } from '../../blocks/topics/model/commands.ts'
import { decodeShardRequest, type ShardCommand } from '../../blocks/shards/model/shard-requests.ts'
import { restoreShard, shardPackr, shardSnapshot } from '../../blocks/shards/model/shard-snapshot.ts'
import { decodeCommand } from '../../core/model/codec.ts'
import { writeSnapshot } from '../../core/model/snapshot.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import { runInSlices } from '../replication/in-slices.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'
import { type FrozenPartition, withCommands } from '../../blocks/topics/server/log/frozen-partition.ts'
import type { PartitionHost } from '../../blocks/topics/server/log/partition-host.ts'
import { OrderedHost } from '../../blocks/shards/server/ordered-host.ts'
import { allKeys } from '../../blocks/shards/server/shard-changes.ts'
import type { FrozenKeys, ShardCopy } from '../../blocks/shards/server/shard-copy.ts'

const always = (): boolean => true

export async function salvageStore(world: World, host: StoreHost): Promise<StoreModel> {
  const state = host.model.freeze()
  const rest = commandsOf(host)
  if (rest.length === 0) return host.model
  const model = new StoreModel()
  function* replay(): Generator<void> {
    yield* model.restoring(writeSnapshot(state))
    for (const data of rest) {
      try {
        model.apply(decodeCommand(data))
      } catch (error) {
        // A lying member may have ordered bytes that are no command. Replicas skip them too.
        if (!isAlthingError(error) || error.code === 'internal') throw error
      }
      yield
    }
  }
  await runInSlices(world, replay(), always)
  return model
}

export async function salvageShard(world: World, copy: ShardCopy): Promise<FrozenKeys> {
  const rest = commandsOf(copy)
  if (rest.length === 0 || !(copy instanceof OrderedHost)) return copy.freeze()
  let { model } = copy
  function* replay(): Generator<void> {
    model = yield* restoreShard(shardSnapshot(model))
    for (const data of rest) {
      model.apply(decodeShardRequest(shardPackr.unpack(data)) as ShardCommand)
      yield
    }
  }
  await runInSlices(world, replay(), always)
  return { revision: model.clock, kvs: model.keys.keysIn(allKeys) }
}

export function salvagePartition(copy: PartitionHost): FrozenPartition {
  const rest = commandsOf(copy).map((data) => decodeLogCommand(data))
  return withCommands(copy.freeze(), rest)
}

export function commandsOf({ group }: GroupCopy): Uint8Array[] {
  return (group.unapplied?.() ?? []).filter(({ kind }) => kind === 'command').map(({ data }) => data)
}
