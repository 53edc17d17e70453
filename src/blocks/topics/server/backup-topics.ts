// The node's side of backing up topics: lists the partitions, and streams a frozen replica of each.
import { textFromBytes } from '../../../core/base/bytes.ts'
import type { Partition } from '../../../core/contracts/log.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { type TopicEntry, topicsPrefix, logModel } from './log/topic-catalog.ts'
import { keysWithPrefix } from '../../../cluster/backup/backup-state.ts'
import type { BackupSource, Chunk } from '../../../cluster/backup/backup-source.ts'
import { type FrozenPartition, withCommands } from './log/frozen-partition.ts'
import type { OpenBackups } from '../../../cluster/backup/backup-calls.ts'
import { PartitionHost } from './log/partition-host.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import { commandsOf } from '../../../cluster/backup/salvage.ts'
import { decodeLogCommand } from '../model/commands.ts'
import { fieldsOf, optionalFlag, requiredWhole } from '../../../cluster/operating/call-fields.ts'
import { refusal } from '../../../core/contracts/errors.ts'

/** One partition in a backup. It is captured after all stores. */
export interface BackupPartition {
  readonly group: number
  readonly topic: string
  readonly partition: number
  readonly start: number
  readonly end: number
}

export interface ListedPartition extends Partition {
  readonly group: number
}

/** The partitions of all topics listed in a state of group 1. */
export function partitionsIn({ keys: { current } }: StoreState): ListedPartition[] {
  return keysWithPrefix(current, topicsPrefix).flatMap((key) => {
    const { settings, groups } = JSON.parse(textFromBytes((current.get(key) as KeyValue).value)) as TopicEntry
    return groups.map((group, partition) => ({ topic: settings.name, partition, group }))
  })
}

/** The topics that have consumer offsets in `state` but are not listed in group 1, so are in a separate log. */
function topicsElsewhere(state: StoreState, groupOne: StoreState): string[] {
  const held = new Set(partitionsIn(groupOne).map(({ topic }) => topic))
  const consumed = keysWithPrefix(state.keys.current, '/althing/topics/').flatMap(
    (key) => /^\/althing\/topics\/([^/]+)\/groups\/[^/]+\/offsets\//.exec(key)?.[1] ?? [],
  )
  return [...new Set(consumed)].filter((topic) => !held.has(topic))
}

/** A partition's snapshot is cut into pieces of this size. */
const pieceBytes = 256 * 1024

export const topicSource: BackupSource = {
  // After all stores, so topics have every message that an offset or a transaction in a store refers to.
  order: 2,
  models: [logModel],
  elsewhere: (state, groupOne) =>
    topicsElsewhere(state, groupOne).map((topic) => `the messages of topic ${topic}`),
  list: (state) => ({ partitions: partitionsIn(state).map((each) => ({ ...each })) }),
  calls: { 'backup.partition': beginPartition },
}

async function beginPartition(argument: Plain, backups: OpenBackups): Promise<Plain> {
  const { nodeId, clusterId } = backups.options
  const fields = fieldsOf(argument, ['group', 'withoutMessages', 'serializable'])
  const group = requiredWhole(fields, 'group')
  const withoutMessages = optionalFlag(fields, 'withoutMessages') ?? false
  const replica = backups.options.copyOf(group)
  if (!(replica instanceof PartitionHost))
    throw refusal('not-found', `node ${nodeId} has no topic partition in replication group ${group}`)
  await backups.admit(replica, fields)
  const frozen = fields['serializable'] === true ? salvagePartition(replica) : replica.freeze()
  const { model } = frozen
  if (withoutMessages) model.apply({ type: 'trim', offset: model.highWatermark })
  const id = backups.add(partitionChunks(frozen), frozen.release)
  return { id, clusterId, start: model.start, end: model.highWatermark }
}

function salvagePartition(replica: PartitionHost): FrozenPartition {
  const rest = commandsOf(replica).map((data) => decodeLogCommand(data))
  return withCommands(replica.freeze(), rest)
}

async function* partitionChunks({ model, frames }: FrozenPartition): AsyncGenerator<Chunk> {
  const snapshot = Buffer.concat(model.snapshot())
  for (let at = 0; at < snapshot.length; at += pieceBytes)
    yield { data: snapshot.subarray(at, at + pieceBytes) }
  for await (const data of frames) yield { data, frames: true }
}
