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
  const withGaps = { ...plain, lacks, isIncomplete: isIncomplete(manifest) }
  const isPartial = manifest.lacks?.some(({ reason }) => reason === 'asked') === true
  // Earlier releases refuse fields that they do not know, so each report has fewer than the one before.
  const reports = [
    ...(isPartial ? [{ ...withGaps, isPartial }] : []),
    ...(lacks === '' ? [] : [withGaps]),
    ...(withGaps.isIncomplete ? [] : [plain]),
  ]
  for (const report of reports) {
    try {
      await leader.operate('backup.record', report)
      return
    } catch (error) {
      if (!isAlthingError(error, 'invalid-argument') || report === reports.at(-1)) throw error
    }
  }
}
