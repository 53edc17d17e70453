// Names, lists, creates and rewrites the segment files of the write-ahead log.
import type { Disk, DiskFile } from '../../core/contracts/world.ts'
import { encodeMark, markOffset } from './segment-header.ts'

const pattern = /^wal-(\d{10,16})\.log$/

export function segmentPath(directory: string, sequence: number): string {
  return `${directory}/wal-${String(sequence).padStart(10, '0')}.log`
}

/** Returns the sequence numbers of the folder's segments, in ascending order. */
export async function listSegments(disk: Disk, directory: string): Promise<number[]> {
  const names = await disk.list(directory)
  return names
    .map((name) => Number(pattern.exec(name)?.[1] ?? Number.NaN))
    .filter((sequence) => !Number.isNaN(sequence))
    .sort((a, b) => a - b)
}

/** Returns the path at which the next segment's file is prepared. */
export function sparePath(directory: string): string {
  return `${directory}/wal-spare.tmp`
}

/** Creates a sparse file of zeros. It becomes durable with its first write. */
export async function createZeros(disk: Disk, path: string, sizeBytes: number): Promise<DiskFile> {
  const file = await disk.open(path, { create: true })
  try {
    await file.truncate(0)
    await file.truncate(sizeBytes)
    return file
  } catch (error) {
    await file.close()
    throw error
  }
}

/** Durably writes a segment's header, mark and first record, then names the file. So a named segment is whole. */
export async function nameSegment(
  disk: Disk,
  directory: string,
  spare: DiskFile,
  sequence: number,
  beginning: readonly Uint8Array[],
): Promise<void> {
  await spare.writeDurably(0, beginning)
  await disk.rename(sparePath(directory), segmentPath(directory, sequence))
  await disk.syncDirectory(directory)
}

const copyBytes = 1024 * 1024

/**
 * Replaces a segment with a fresh copy of its content up to `endOffset`. The caller must sync the folder.
 *
 * What recovery read may be only in the page cache: a killed process had not synced it, or a sync failed, after which
 * later syncs falsely report success (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).
 */
export async function renewSegment(
  disk: Disk,
  path: string,
  { sizeBytes, endOffset, mark }: Readonly<Record<'sizeBytes' | 'endOffset' | 'mark', number>>,
): Promise<DiskFile> {
  const from = await disk.open(path)
  const to = await disk.open(`${path}.tmp`, { create: true })
  try {
    await to.truncate(0)
    await to.truncate(sizeBytes)
    for (let offset = 0; offset < endOffset; offset += copyBytes) {
      await to.write(offset, [await from.read(offset, Math.min(copyBytes, endOffset - offset))])
    }
    await to.write(markOffset, [encodeMark(mark)])
    await to.sync()
    await from.close()
    await disk.rename(`${path}.tmp`, path)
    return to
  } catch (error) {
    await to.close()
    throw error
  } finally {
    await from.close()
  }
}

/** Removes the temporary files that a crash left behind. They are never part of the log. */
export async function removeTemporaries(disk: Disk, directory: string): Promise<void> {
  for (const name of await disk.list(directory)) {
    if (name.endsWith('.tmp')) await disk.remove(`${directory}/${name}`)
  }
}
