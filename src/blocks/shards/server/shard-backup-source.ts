// The node's side of a backup of sharded stores: it lists them, and reads one replica's keys without a quorum.
import type { OpenBackups } from '../../../cluster/backup/backup-calls.ts'
import type { BackupSource, Chunk } from '../../../cluster/backup/backup-source.ts'
import { commandsOf } from '../../../cluster/backup/salvage.ts'
import { fieldsOf, requiredWhole } from '../../../cluster/operating/call-fields.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import { runInSlices } from '../../../cluster/replication/in-slices.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type ShardCommand, decodeShardRequest } from '../model/shard-requests.ts'
import { forkShard, shardPackr } from '../model/shard-snapshot.ts'
import { keyBlocks, listShards, shardMapsIn } from './backup-shards.ts'
import { OrderedHost } from './ordered-host.ts'
import { type FrozenKeys, type ShardCopy, convergentModel, isShardCopy, shardModel } from './shard-copy.ts'

export const shardSource: BackupSource = {
  order: 1,
  models: [shardModel, convergentModel],
  list: (state) => ({ shards: shardMapsIn(state).map((map) => ({ ...listShards(map) })) }),
  calls: { 'backup.shard': beginShard },
}

/** Starts a backup of this node's replica of a shard, in whatever state it is. */
async function beginShard(argument: Plain, backups: OpenBackups): Promise<Plain> {
  const group = requiredWhole(fieldsOf(argument, ['group']), 'group')
  const replica = backups.options.copyOf(group)
  if (!isShardCopy(replica))
    throw refusal('not-found', `node ${backups.options.nodeId} has no replica of shard ${group}`)
  backups.options.access()?.assertCurrent()
  return { id: backups.add(shardChunks(await salvageShard(backups.options.world, replica))) }
}

async function salvageShard(world: World, replica: ShardCopy): Promise<FrozenKeys> {
  const unapplied = commandsOf(replica)
  if (unapplied.length === 0 || !(replica instanceof OrderedHost)) return replica.freeze()
  const model = forkShard(replica.model)
  function* replay(): Generator<void> {
    for (const data of unapplied) {
      model.apply(decodeShardRequest(shardPackr.unpack(data)) as ShardCommand)
      yield
    }
  }
  await runInSlices(world, replay(), () => true)
  return { revision: model.clock, kvs: model.keys.freeze() }
}

function* shardChunks({ kvs, revision }: FrozenKeys): Generator<Chunk> {
  for (const data of keyBlocks(kvs, revision)) yield { data }
}
