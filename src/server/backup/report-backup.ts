import { isAlthingError } from '../../core/contracts/errors.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import { isIncomplete } from './backup-gaps.ts'
import type { TakenBackup } from './take-backup.ts'

const partsNamedMax = 5

/** Tells the leader of a backup of the cluster's own group, for `doctor` and the metrics. */
export async function reportBackup(
  leader: CalledNode,
  { manifest, groups, bytes }: TakenBackup,
): Promise<void> {
  const plain = { revision: groups.find(({ group }) => group === 1)?.revision, bytes }
  const parts = manifest.lacks?.map(({ part }) => part) ?? []
  const more = parts.splice(partsNamedMax).length
  const lacks = parts.join(', ') + (more > 0 ? ` and ${more} more` : '')
  try {
    await leader.operate(
      'backup.record',
      lacks === '' ? plain : { ...plain, lacks, isIncomplete: isIncomplete(manifest) },
    )
  } catch (error) {
    // An earlier release knows no gaps.
    if (!isAlthingError(error, 'invalid-argument') || isIncomplete(manifest)) throw error
    await leader.operate('backup.record', plain)
  }
}
