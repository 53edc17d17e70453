import { withClosing } from '../../../../core/base/ending-with.ts'
import type { Disk, DiskFile } from '../../../../core/contracts/world.ts'
import type { GroupFiles } from '../../../../cluster/storage/group-files.ts'
import { corruptFile } from '../../../../cluster/wal/failure-latch.ts'
import { Segment, segmentBase } from './segment.ts'

const scanBytes = 1024 * 1024

// Recovers the segments with the offsets before `durableEnd`, which the snapshot says are on disk, and reopens the
// last. Anything later may be torn: it is cut off, and replayed from the write-ahead log. `corrupt` changes nothing.
export async function recoverSegments(files: GroupFiles, durableEnd: number): Promise<Segment[]> {
  const { disk, directory, latch } = files
  const found = (await disk.list(directory)).flatMap((name) => segmentBase(name) ?? [])
  const needed = found.filter((base) => base < durableEnd)
  const kept: Segment[] = []
  for (let base = needed[0]; base !== undefined;) {
    const sealed = new Segment(directory, base)
    if (base !== needed.at(-1)) await withFile(disk, sealed, (file) => sealed.readTrailer(file))
    // Files that begin inside this one are left over from a compaction that merged them into it.
    const next = needed.find((other) => other > sealed.base && other >= sealed.end)
    if (next !== undefined && next !== sealed.end)
      throw corruptFile(
        sealed.path,
        sealed.bytes,
        `the segment that begins at offset ${sealed.end} is missing`,
      )
    kept.push(next === undefined ? await scan(files, base, durableEnd) : sealed)
    base = next
  }
  await latch.guard(async () => {
    const keptBases = new Set(kept.map(({ base }) => base))
    for (const base of found.filter((each) => !keptBases.has(each)))
      await disk.remove(new Segment(directory, base).path)
    // Sync before the last segment loses its trailer, so that no removed file can reappear after it.
    if (found.length > 0) await disk.syncDirectory(directory)
    const last = kept.at(-1)
    if (last !== undefined) await withFile(disk, last, (file) => file.truncate(last.bytes))
  })
  return kept
}

async function scan({ disk, directory }: GroupFiles, base: number, durableEnd: number): Promise<Segment> {
  const segment = new Segment(directory, base)
  await withFile(disk, segment, async (file) => {
    const size = await file.size()
    while (segment.end < durableEnd)
      for (const frame of await segment.readFrames(file, segment.bytes, scanBytes, size))
        if (segment.end < durableEnd) segment.add(frame)
  })
  return segment
}

async function withFile(
  disk: Disk,
  { path }: Segment,
  work: (file: DiskFile) => Promise<void>,
): Promise<void> {
  await withClosing(await disk.open(path), work)
}
