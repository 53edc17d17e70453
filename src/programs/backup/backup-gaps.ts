import type { BackupGap, BackupManifest } from '../../cluster/backup/backup-format.ts'
import { declaredBackups } from './declared-backups.ts'
import type { ListedGroup } from '../../cluster/backup/backup-source.ts'
import type { TakenBackup } from '../../server/backup/backup-types.ts'

export interface Expected {
  readonly groups: readonly ListedGroup[]
  readonly wantsAll: boolean
  /** The data that other servers hold, from `partsElsewhere`. */
  readonly elsewhere: readonly string[]
}

/** Lists what a backup lacks, and why: it was unreadable, left out on request (`asked`), or is stored elsewhere. */
export function gapsOf(saved: Omit<TakenBackup, 'bytes'>, expected: Expected): BackupGap[] {
  const { manifest, groups } = saved
  const gaps: BackupGap[] = []
  const add = (reason: BackupGap['reason'], part: string) => gaps.push({ part, reason })
  const has = (id: number) => groups.some(({ group }) => group === id)
  for (const { group, name } of expected.groups)
    if (!has(group)) add(expected.wantsAll ? 'unreadable' : 'asked', `group ${name}`)
  for (const each of declaredBackups())
    for (const { part } of each.describe(saved).lacks) add('unreadable', part)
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
