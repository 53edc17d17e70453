import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { endingWith } from '../../../core/base/ending-with.ts'
import { ifError } from '../../../core/contracts/errors.ts'
import { cacheBytesDefault } from '../../../cluster/state/cache-shares.ts'
import type { KeyFiles } from '../../../cluster/state/key-files.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import type { ScratchKeys } from '../../../server/backup/backup-types.ts'

/** Gives `work` temporary files for the large stores of a backup. Without room on disk, they stay in memory. */
export function withScratchKeys<T>(
  work: (scratch: ScratchKeys) => Promise<T>,
  parent = tmpdir(),
): Promise<T> {
  const opened: KeyFiles[] = []
  let folder: string | undefined
  const remove = (): void => {
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  const scratch: ScratchKeys = async (bytes) => {
    if (folder === undefined) {
      folder = await mkdtemp(join(parent, 'althing-keys-')).catch(() => undefined)
      if (folder === undefined) return undefined
      process.once('exit', remove)
      process.once('SIGINT', () => process.exit(130)).once('SIGTERM', () => process.exit(143))
    }
    const { disk } = quietWorld(folder)
    if (((await disk.freeBytes('.')) ?? bytes) < bytes) return undefined
    const { KeyFiles } = await import('../../../cluster/state/key-files.ts')
    const options = { disk, directory: '.', number: opened.length + 1, cacheBytes: cacheBytesDefault }
    const files = await KeyFiles.open({ ...options, damaged() {} }, true).catch(ifError('missing-guarantee'))
    if (files !== undefined) opened.push(files)
    return files
  }
  return endingWith(work(scratch), async () => {
    for (const files of opened) await files.close()
    remove()
  })
}
