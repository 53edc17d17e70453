import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import type { TakenBackup } from './backup-types.ts'
import type { BackupManifest } from '../../cluster/backup/backup-format.ts'

const maxPartsNamed = 5

/** Records a backup of the default store with the leader, for `doctor` and the metrics. */
export async function reportBackup(
  leader: CalledNode,
  { manifest, groups, bytes }: TakenBackup,
): Promise<void> {
  const summary = { revision: groups.find(({ group }) => group === 1)?.revision, bytes }
  const parts = manifest.lacks?.map(({ part }) => part) ?? []
  const more = parts.splice(maxPartsNamed).length
  const lacks = parts.join(', ') + (more > 0 ? ` and ${more} more` : '')
  const isPartial = manifest.lacks?.some(({ reason }) => reason === 'asked') === true
  const gaps = { lacks, isIncomplete: isIncomplete(manifest), ...(isPartial && { isPartial }) }
  await leader.operate('backup.record', lacks === '' ? summary : { ...summary, ...gaps })
}

/** Whether a part that the backup should hold could not be read. */
export function isIncomplete({ lacks = [] }: BackupManifest): boolean {
  return lacks.some(({ reason }) => reason === 'unreadable')
}
