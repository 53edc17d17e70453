import { basename, dirname } from 'node:path'
import type { Command } from 'commander'
import { fileBytes } from '../../engines/cluster/backup/backup-file.ts'
import { type VerifiedBackup, verifyBackup } from '../../engines/cluster/backup/verify-backup.ts'
import { quietWorld } from '../../node/open-engine.ts'
import { formatBlocks, formatShards, formatTopics, formatVerified } from './format-backup.ts'
import { print } from '../output.ts'

/** `althing backup verify FILE` */
export function registerVerifyCommand(backup: Command): void {
  backup
    .command('verify')
    .argument('<file>', 'a backup; - reads standard input')
    .description('check that a backup can be restored; exit code 1 if not')
    .option('--json', 'print JSON')
    // The option is the parent's too, which would keep it for itself.
    .action(async (file: string, _: unknown, command: Command) => {
      const { json } = command.optsWithGlobals<{ readonly json?: boolean }>()
      const { manifest, groups, missing, shards, ...backup } = await readBackupFile(file)
      const partitions = backup.partitions.map(({ snapshot: _snapshot, ...partition }) => partition)
      const shown = groups.map(({ state: _state, ...group }) => group)
      const blocks = backup.blocks?.saved
      const text =
        formatVerified(file, manifest, shown) +
        formatShards(shards) +
        formatTopics({ partitions, missing }) +
        formatBlocks(blocks)
      await print(json, { file, manifest, groups: shown, partitions, missing, shards, blocks }, text)
    })
}

/** Rejects with `not-found`, `corrupt` (with file and offset) or `incompatible-peer`. */
export async function readBackupFile(file: string): Promise<VerifiedBackup> {
  if (file === '-') return verifyBackup(process.stdin as AsyncIterable<Uint8Array>, 'standard input')
  return verifyBackup(bytesOfFile(file), file)
}

export function bytesOfFile(file: string): AsyncIterable<Uint8Array> {
  const { disk } = quietWorld(dirname(file))
  return fileBytes(disk, basename(file))
}
