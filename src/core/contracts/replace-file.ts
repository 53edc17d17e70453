import type { Disk } from './world.ts'

/** After a crash at any point the file holds its former content or `bytes`, whole. Durable when resolved. Concurrent writers each need their own `temporary`. */
export async function replaceFile(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  temporary = `${path}.tmp`,
): Promise<void> {
  const file = await disk.open(temporary, { create: true })
  try {
    await file.truncate(0)
    await file.writeDurably(0, [bytes])
  } finally {
    await file.close()
  }
  await disk.rename(temporary, path)
  await disk.syncDirectory(folderOf(path))
}

export function folderOf(path: string): string {
  return path.includes('/') ? path.slice(0, path.lastIndexOf('/')) : '.'
}
