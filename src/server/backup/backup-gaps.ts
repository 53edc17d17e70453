import type { StoreState } from '../../core/model/snapshot.ts'
import { logModel } from '../../blocks/topics/server/log/topic-catalog.ts'
import { storeModel } from '../../cluster/groups/group-descriptor.ts'
import { convergentModel, shardModel } from '../../blocks/shards/server/shard-copy.ts'
import type { BackupGap, BackupManifest } from '../../cluster/backup/backup-format.ts'
import { topicsElsewhere } from '../../blocks/topics/server/backup-topics.ts'
import { hasBytesElsewhere, marksIn } from '../../blocks/files/server/restored-files.ts'
import { descriptorsIn } from './restored-state.ts'
import type { TakenBackup } from './take-backup.ts'

export interface ListedGroup {
  readonly group: number
  readonly name: string
  /** No backup can hold a model of the user's own. */
  readonly isStore: boolean
}

export interface Expected {
  readonly groups: readonly ListedGroup[]
  readonly wantsAll: boolean
  /** From {@link partsElsewhere}. */
  readonly elsewhere: readonly string[]
}

/** The groups that the cluster's own group lists, except partitions and shards. */
export function groupsIn(own: StoreState): ListedGroup[] {
  return descriptorsIn(own)
    .filter(({ model = storeModel }) => ![logModel, shardModel, convergentModel].includes(model))
    .map(({ id, name, model = storeModel }) => ({ group: id, name, isStore: model === storeModel }))
}

/** Data that a store refers to, and the cluster does not hold. */
export function partsElsewhere(state: StoreState, own: StoreState): string[] {
  const topics = topicsElsewhere(state, own).map((topic) => `the messages of topic ${topic}`)
  return hasBytesElsewhere(marksIn(state), own) ? [...topics, 'the bytes of files'] : topics
}

export function gapsOf(saved: Omit<TakenBackup, 'bytes'>, expected: Expected): BackupGap[] {
  const { manifest, groups, missing = [], shards = [], blocks } = saved
  const gaps: BackupGap[] = []
  const add = (reason: BackupGap['reason'], part: string) => gaps.push({ part, reason })
  const has = (id: number) => groups.some(({ group }) => group === id)
  for (const { group, name } of expected.groups)
    if (!has(group)) add(expected.wantsAll ? 'unreadable' : 'asked', `group ${name}`)
  for (const { topic, partition } of missing) add('unreadable', `partition ${partition} of topic ${topic}`)
  for (const { store, lacking } of shards)
    for (const shard of lacking) add('unreadable', `shard ${shard} of ${store}`)
  if (blocks !== undefined && blocks.lacking > 0) add('unreadable', `${blocks.lacking} blocks of blobs`)
  if (!has(1)) add('asked', `everything outside ${groups.map(({ name }) => name).join(', ')}`)
  if (manifest.withoutAccess) add('asked', 'users and tokens')
  if (manifest.withoutMessages === true) add('asked', 'the messages of topics')
  if (manifest.withoutBlobs === true) add('asked', 'blobs')
  if (manifest.serializable) add('asked', 'any writes that only other replicas had')
  for (const part of new Set(expected.elsewhere)) add('elsewhere', part)
  return gaps
}

export function withGaps(manifest: BackupManifest, lacks: readonly BackupGap[]): BackupManifest {
  return lacks.length === 0 ? manifest : { ...manifest, lacks }
}

/** It lacks something that it was meant to hold. */
export function isIncomplete({ lacks = [] }: BackupManifest): boolean {
  return lacks.some(({ reason }) => reason === 'unreadable')
}
