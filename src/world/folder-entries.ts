// Renames and folder syncs, which Windows treats differently from POSIX.
import { constants } from 'node:fs/promises'
import * as fs from 'node:fs/promises'
import { withClosing } from '../core/base/ending-with.ts'

const isWindows = process.platform === 'win32'
/** Windows cannot replace an open file, and virus scanners open every new file for a moment. */
const inUseCodes = ['EPERM', 'EBUSY', 'EACCES']
const renameDelaysMs = [5, 10, 20, 50, 100, 200, 400, 800, 1_600, 2_000]
/** The errors of file systems that cannot flush a folder, and of folders that this user may only read. */
const noFlushCodes = [...inUseCodes, 'EISDIR', 'EINVAL', 'ENOTSUP']

export async function renameEntry(from: string, to: string): Promise<void> {
  for (const delayMs of isWindows ? renameDelaysMs : []) {
    try {
      return await fs.rename(from, to)
    } catch (error) {
      if (!hasCode(error, inUseCodes)) throw error
      await new Promise((resolve) => setTimeout(resolve, delayMs))
    }
  }
  await fs.rename(from, to)
}

/** Windows flushes only a folder that is open for writing. If it refuses that, its journal has to suffice. */
export async function syncFolder(full: string): Promise<void> {
  try {
    const handle = await fs.open(full, isWindows ? constants.O_RDWR : constants.O_RDONLY)
    await withClosing(handle, () => handle.sync())
  } catch (error) {
    if (!isWindows || !hasCode(error, noFlushCodes)) throw error
  }
}

function hasCode(error: unknown, codes: readonly string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? '')
}
