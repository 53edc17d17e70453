import { readdir, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { utcText } from '../../base/time-text.ts'
import { formatLacking, formatLostBlocks, formatMissing } from './format-backup.ts'
import { readBackupFile } from './verify-command.ts'

/** Only files with such names are ever deleted. They sort by age. */
const keptName = /^althing-\d{8}T\d{6}\.\d{3}Z\.bak(\.partial)?$/

/** The file for a backup in a folder that keeps several. */
export function keptFileIn(folder: string, wallMs: number): string {
  const second = utcText(wallMs).replace(' ', 'T').replaceAll(/[-:]/g, '')
  return join(folder, `althing-${second}.${String(Math.floor(wallMs) % 1_000).padStart(3, '0')}Z.bak`)
}

/**
 * Reads the new backup back, then deletes older ones beside it until `count` are left, and what killed runs have left behind. If the new one is
 * damaged, only that is deleted. If it lacks a part, the older ones stay. Resolves with the deleted files.
 */
export async function keepNewest(file: string, count: number): Promise<readonly string[]> {
  const { missing, shards, blocks } = await readBackupFile(file).catch(async (error: unknown) => {
    // Otherwise it would count as a backup in the next run.
    await rm(file, { force: true })
    throw error
  })
  if (formatMissing(missing) + formatLacking(shards) + formatLostBlocks(blocks?.saved) !== '') return []
  const folder = dirname(file)
  const surplus = surplusOf(await readdir(folder), basename(file), count).map((name) => join(folder, name))
  for (const each of surplus) await rm(each, { force: true })
  return surplus
}

/** The new one always stays, even if the clock was set back. */
export function surplusOf(names: readonly string[], newName: string, count: number): readonly string[] {
  const others = names.filter((name) => keptName.test(name) && name !== newName).sort()
  const whole = others.filter((name) => name.endsWith('.bak'))
  const torn = others.filter((name) => name.endsWith('.partial') && name < newName)
  return [...whole.slice(0, Math.max(0, whole.length - (count - 1))), ...torn]
}
