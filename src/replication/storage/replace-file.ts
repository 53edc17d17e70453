import type { Disk } from '../../contracts/world.ts'

/** Puts `bytes` in the place of what the file held, if there was one. After a crash at any point it holds the one or the other, whole. Durable when resolved. */
export async function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  const path = `${directory}/${name}`
  const file = await disk.open(`${path}.tmp`, { create: true })
  try {
    await file.truncate(0)
    await file.writeDurably(0, [bytes])
  } finally {
    await file.close()
  }
  await disk.rename(`${path}.tmp`, path)
  await disk.syncDirectory(directory)
}
