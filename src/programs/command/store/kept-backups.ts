// Rotates the backups in a folder, for `althing backup --keep COUNT`.
import { readdir, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { BackupManifest } from '../../../cluster/backup/backup-format.ts'
import { readBackupFile } from './verify-command.ts'
import { isIncomplete } from '../../../server/backup/report-backup.ts'

/** Only names such as `althing-20270105T120000.000Z.bak` are ever deleted. They sort by age. */
const keptName = /^althing-\d{8}T\d{6}\.\d{3}Z(\.incomplete)?\.bak(\.partial)?$/

interface Contents {
  readonly isIncomplete: boolean
  /** The revision of the default store. */
  readonly revision: number
  readonly groups: readonly string[]
  readonly lacks: readonly string[]
}

/** Returns the timestamped path of a new backup. */
export function keptFileIn(folder: string, wallMs: number): string {
  return join(folder, `althing-${new Date(wallMs).toISOString().replaceAll(/[-:]/g, '')}.bak`)
}

/** Renames an incomplete backup, to warn an operator who looks for the newest. Returns the final name. */
export async function nameIfIncomplete(file: string, manifest: BackupManifest): Promise<string> {
  if (!isIncomplete(manifest)) return file
  const marked = file.replace(/\.bak$/, '.incomplete.bak')
  await rename(file, marked)
  return marked
}

/**
 * Verifies the new backup, then deletes the surplus, except any file that is the last to hold some part. If the new
 * one is damaged, only that one is deleted. Resolves with the deleted files.
 */
export async function keepNewest(file: string, count: number): Promise<readonly string[]> {
  const newest = await contentsOf(file).catch(async (error: unknown) => {
    // Otherwise it would count as a backup in the next run.
    await rm(file, { force: true })
    throw error
  })
  const kept = [newest]
  const deleted: string[] = []
  const folder = dirname(file)
  // A timer retries an incomplete backup, which must not push the others out.
  const limit = newest.isIncomplete ? Number.POSITIVE_INFINITY : count
  for (const name of surplusOf(await readdir(folder), basename(file), limit).toReversed()) {
    const each = join(folder, name)
    try {
      const old = name.endsWith('.partial') ? undefined : await contentsOf(each)
      if (old !== undefined && !kept.some((newer) => replaces(newer, old))) {
        kept.push(old)
        continue
      }
    } catch (error) {
      // Keeps a file that is unreadable but not corrupt: a later release may be able to read it.
      if (!isAlthingError(error, 'corrupt')) continue
    }
    await rm(each, { force: true })
    deleted.unshift(each)
  }
  return deleted
}

/** Lists the files to delete. The new one stays, even if the clock was set back. Incomplete ones do not count. */
export function surplusOf(names: readonly string[], newName: string, count: number): readonly string[] {
  const others = names.filter((name) => keptName.test(name) && name !== newName).sort()
  const complete = others.filter((name) => name.endsWith('Z.bak'))
  const excess = complete.length - (count - 1)
  // Of the complete backups, the oldest go. An incomplete or partial file goes if it is older than the new backup.
  return others.filter((name) => (complete.includes(name) ? complete.indexOf(name) < excess : name < newName))
}

async function contentsOf(file: string): Promise<Contents> {
  const { manifest, groups } = await readBackupFile(file)
  return {
    isIncomplete: isIncomplete(manifest),
    revision: groups.find(({ group }) => group === 1)?.revision ?? 0,
    groups: groups.map(({ name }) => `group ${name}`),
    lacks: (manifest.lacks ?? []).filter(({ reason }) => reason !== 'elsewhere').map(({ part }) => part),
  }
}

/** Whether `newer` holds all that `old` does. A lower revision means that the cluster has since lost its data. */
function replaces(newer: Contents, old: Contents): boolean {
  const holds = (part: string) =>
    part.startsWith('group ') ? old.groups.includes(part) : !old.lacks.includes(part)
  return newer.revision >= old.revision && !newer.lacks.some(holds)
}
