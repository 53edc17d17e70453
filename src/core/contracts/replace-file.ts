import type { Disk } from './world.ts'

/** Replaces a file atomically and durably, even across a crash. Concurrent writers need distinct `temporary` paths. */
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
