import { runToEnd } from '../../core/base/run-to-end.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import { SnapshotReader } from '../../core/model/snapshot-reader.ts'
import type { BackupEnd, BackupGap, BackupGroup, BackupManifest } from '../../cluster/backup/backup-format.ts'
import { cacheBytesDefault } from '../../cluster/state/cache-shares.ts'
import { KeySpill } from '../../cluster/state/key-spill.ts'
import { gapsOf, withGaps } from './backup-gaps.ts'
import { groupsIn, partsElsewhere } from '../../cluster/backup/backup-source.ts'
import { readBackup } from './backup-reader.ts'
import type { SectionCheck } from '../../server/backup/block-backup.ts'
import { declaredBackups, partsOf } from './declared-backups.ts'
import { readOf } from '../../server/backup/backup-sections.ts'
import type { VerifiedGroup, VerifiedBackup, ScratchKeys } from '../../server/backup/backup-types.ts'

/**
 * Reads and checks a whole backup, and builds each group's state, so that a backup which passes can be restored.
 * Large stores go to `scratch`. Rejects with `corrupt`, which names the file and offset, or `incompatible-peer`.
 */
export async function verifyBackup(
  source: AsyncIterable<Uint8Array>,
  name: string,
  scratch?: ScratchKeys,
): Promise<VerifiedBackup> {
  let manifest: BackupManifest | undefined
  let end: BackupEnd | undefined
  let section: SectionCheck | undefined
  const checks = declaredBackups().map((each) => each.check(name))
  const groups: VerifiedGroup[] = []
  const checkSection = (step: () => void): void => readOf(name, section?.name ?? '', step)
  // A section holds one group or one block's data: a head, then its `data` parts, then a `groupEnd`.
  for await (const part of readBackup(source, name)) {
    if (part.type === 'manifest') manifest = part.manifest
    else if (part.type === 'end') end = part.end
    else if (part.type === 'groupEnd') checkSection(() => section?.finish?.(part.end.bytes))
    else if ('data' in part) {
      checkSection(() => section?.add(part.data, part.type))
      await section?.makeRoom?.()
    } else {
      section =
        part.type === 'group'
          ? checkStore(part.group, groups, scratch)
          : checks.flatMap((each) => each.open(part) ?? [])[0]
      if (section === undefined)
        throw new AlthingError(
          'incompatible-peer',
          `${name} has a section (${part.type}) that this release cannot read`,
        )
    }
  }
  if (manifest === undefined || end === undefined) throw new AlthingError('corrupt', `${name} is truncated`)
  const defaultStore = groups.find(({ group }) => group === 1)
  const backup = { manifest, groups, end, scratch } as Partial<VerifiedBackup> as VerifiedBackup
  for (const each of checks) Object.assign(backup, each.finish(defaultStore))
  return {
    ...backup,
    manifest: readOf(name, 'group 1 (the default store)', () =>
      withGaps(backup.manifest, gapsIn(backup, defaultStore?.state)),
    ),
  }
}

/** Lists the backup's gaps. Earlier releases recorded none, and used `--all` if they saved several groups. */
function gapsIn(backup: VerifiedBackup, defaultStore: StoreState | undefined): readonly BackupGap[] {
  const { manifest, groups, end } = backup
  if (end.lacks !== undefined) return end.lacks.map(({ part, reason }) => ({ part, reason }))
  const listings = declaredBackups()
  const elsewhere =
    defaultStore === undefined
      ? []
      : groups.flatMap(({ state }) => partsElsewhere(state, defaultStore, listings))
  const listed = defaultStore === undefined ? [] : groupsIn(defaultStore, listings)
  const expected = { groups: listed, wantsAll: groups.length > 1, elsewhere }
  return gapsOf({ ...partsOf((each) => each.savedIn(backup)), manifest, groups }, expected)
}

function checkStore(
  head: BackupGroup,
  verified: VerifiedGroup[],
  scratch: ScratchKeys | undefined,
): SectionCheck {
  const reader = new SnapshotReader()
  // Estimates the whole store's size from the keys that were read so far.
  const expectedBytes = (): number => (head.keys * reader.versionBytes) / reader.versions.size
  const spill = new KeySpill(reader, cacheBytesDefault, async () => scratch?.(expectedBytes()))
  return {
    name: `group ${head.group}`,
    add: (data) => runToEnd(reader.add(data)),
    makeRoom: () => spill.spillIfNeeded(),
    finish(bytes) {
      const state = runToEnd(reader.finish())
      const { revision, current } = state.keys
      if (revision !== head.revision || current.size !== head.keys)
        throw new Error(
          `the restored store has revision ${revision} and ${current.size} keys, not ${head.revision} and ${head.keys}`,
        )
      verified.push({ ...head, bytes, state })
    },
  }
}
