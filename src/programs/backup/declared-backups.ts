import { type Declared, declared } from '../../blocks/declared.ts'
import type { BlockBackup, SavedParts } from '../../server/backup/block-backup.ts'

/** The backup logic of all blocks, in the order of their sections in a file. */
export function declaredBackups(): BlockBackup[] {
  // A block that runs on nodes and declares no backup does not compile.
  const backups: Record<keyof Declared<'node'>, () => BlockBackup> = declared('backup')
  return Object.values(backups)
    .map((load) => load())
    .sort((a, b) => a.order - b.order)
}

/** Merges the fields that each block contributes. */
export function partsOf(read: (block: BlockBackup) => SavedParts): SavedParts {
  return Object.assign({}, ...declaredBackups().map(read)) as SavedParts
}
