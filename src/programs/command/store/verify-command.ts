import { existsSync, rmSync } from 'node:fs'
import { mkdtemp, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import type { Command } from 'commander'
import { textLines } from '../../../core/base/text-lines.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { readBackup } from '../../backup/backup-reader.ts'
import { fileBytes } from '../../backup/backup-file.ts'
import { partsOf } from '../../backup/declared-backups.ts'
import { verifyBackup } from '../../backup/verify-backup.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { fileReason } from '../../../world/system-errors.ts'
import { exitCodeOf, formatGaps, formatVerified, formatParts } from './format-backup.ts'
import { print } from '../../../cli/output.ts'
import { withScratchKeys } from './scratch-keys.ts'
import type { ReadStore } from './trial-restore.ts'
import type { VerifiedBackup } from '../../../server/backup/backup-types.ts'

interface VerifyOptions {
  readonly json?: boolean
  readonly quick?: boolean
  readonly scratch?: string
}

/** `althing backup verify FILE` checks a backup, and restores it on trial. */
export function registerVerifyCommand(backup: Command): void {
  backup
    .command('verify')
    .argument('<file>', 'backup file, or - for standard input')
    .description(
      'restore a backup into a scratch folder, and read all of it; exit code 1 if damaged, 3 if incomplete',
    )
    .option('--scratch <folder>', "folder for the trial restore (default: the system's temporary folder)")
    .option('--quick', 'check checksums and structure, but restore nothing')
    .option('--json', 'print JSON')
    // The parent also has `--json`, and would otherwise consume it.
    .action((file: string, _: unknown, command: Command) =>
      verify(file, command.optsWithGlobals<VerifyOptions>()),
    )
}

/** Checks a backup, and restores it on trial unless `--quick` is given or there is no scratch folder. */
async function verify(file: string, options: VerifyOptions): Promise<void> {
  if (existsSync(join(file, 'main.dump')))
    throw invalidArgument(
      'file',
      file,
      "a cluster's backup. To verify a dump, restore it into an empty database",
    )
  const folder = options.quick === true ? undefined : await scratchFolder(options.scratch)
  if (folder === undefined) return await report(file, await readBackupFile(file), [], options)
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  process.once('SIGINT', () => process.exit(130)).once('SIGTERM', () => process.exit(143))
  const [path, name] = file === '-' ? [join(folder, 'input'), 'standard input'] : [file, file]
  if (file === '-') await writeFile(path, process.stdin)
  const { trialRestore } = await import('./trial-restore.ts')
  await withScratchKeys(async (scratch) => {
    const backup = await verifyBackup(bytesOfFile(path), name, scratch)
    const restored = await trialRestore(backup, folder, () => readBackup(bytesOfFile(path), name))
    await report(file, backup, restored, options)
  }, dirname(folder))
}

/** Creates a temporary folder. Returns `undefined` if the system has none, as in a read-only container. */
async function scratchFolder(parent: string | undefined): Promise<string | undefined> {
  try {
    return await mkdtemp(join(parent ?? tmpdir(), 'althing-verify-'))
  } catch (error) {
    if (parent !== undefined)
      throw invalidArgument('--scratch', parent, `a writable folder: ${fileReason(error)}`)
    process.stderr.write(
      `althing: ${tmpdir()} is not writable, so only checksums and structure are checked. For a trial restore, pass --scratch FOLDER\n`,
    )
    return undefined
  }
}

async function report(
  file: string,
  backup: VerifiedBackup,
  restored: readonly ReadStore[],
  { json }: VerifyOptions,
): Promise<void> {
  const { manifest } = backup
  const saved = partsOf((each) => each.savedIn(backup))
  const groups = backup.groups.map(({ state: _state, ...group }) => group)
  const lines = restored.flatMap(({ store, holdings, problems }) => [
    `Restored and read ${store}: ${holdings.map(({ owner }) => owner).join(', ') || 'empty'}`,
    ...problems.map((problem) => `  UNREADABLE ${problem}`),
  ])
  const text =
    formatVerified(file, manifest, groups) + formatParts(saved) + textLines(lines) + formatGaps(manifest)
  await print(json, { file, manifest, groups, ...saved, restored }, text)
  process.exitCode = restored.some(({ problems }) => problems.length > 0) ? 1 : exitCodeOf(manifest)
}

// Reads and verifies a backup. The keys of a large store cannot be read from the result. Rejects with `not-found`,
// `corrupt` (with file and offset) or `incompatible-peer`.
export async function readBackupFile(file: string): Promise<VerifiedBackup> {
  const [source, name] =
    file === '-' ? [process.stdin as AsyncIterable<Uint8Array>, 'standard input'] : [bytesOfFile(file), file]
  return await withScratchKeys((scratch) => verifyBackup(source, name, scratch))
}

export function bytesOfFile(file: string): AsyncIterable<Uint8Array> {
  const { disk } = quietWorld(dirname(file))
  return fileBytes(disk, basename(file))
}
