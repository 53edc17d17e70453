import { mkdir, stat } from 'node:fs/promises'
import path from 'node:path'

/**
 * Creates a folder and its missing parents. Resolves with the topmost new folder, or `undefined` if there is none.
 * Node's recursive `mkdir` loops forever if the parent exists but `mkdir` still gives ENOENT, as in `/proc`.
 */
export async function makeFolder(full: string, mode = 0o777): Promise<string | undefined> {
  try {
    return await makeOne(full, mode)
  } catch (error) {
    const parent = path.dirname(full)
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || parent === full) throw error
    const first = await makeFolder(parent, mode)
    const made = await makeOne(full, mode)
    return first ?? made
  }
}

async function makeOne(full: string, mode: number): Promise<string | undefined> {
  try {
    await mkdir(full, { mode })
    return full
  } catch (error) {
    const isFolder = await stat(full).then(
      (found) => found.isDirectory(),
      () => false,
    )
    if (isFolder) return undefined
    throw error
  }
}
