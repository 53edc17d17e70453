import { InOrder } from '../../../../core/base/in-order.ts'
import { byteStringFromBytes } from '../../../../core/base/bytes.ts'
import type { LogRecord } from '../../../../core/contracts/log.ts'
import type { DiskFile } from '../../../../core/contracts/world.ts'
import { compressionOf, readBatch, thinnedBatch } from '../../model/batch.ts'
import type { PartitionModel } from '../../model/partition-model.ts'
import type { GroupFiles } from '../../../../cluster/storage/group-files.ts'
import { type Frame, makeFrame } from './frame.ts'
import { Segment } from './segment.ts'
import type { Segments } from './segments.ts'

export interface CompactionOptions {
  readonly files: GroupFiles
  readonly segments: Segments
  readonly model: PartitionModel
  readonly segmentBytes: number
}

/** How long a tombstone is kept, so that lagging readers learn of the deletion. */
export const tombstoneMs = 24 * 60 * 60_000
/** The memory for the keys of one pass. Once it is used up, the pass ends after the current segment. */
const maxKeysBytes = 32 * 1024 * 1024
const keyOverheadBytes = 64
/** How many bytes are decoded in one turn of the event loop. */
const stepBytes = 128 * 1024

// Rewrites one replica's sealed segments without the records that a newer one with the same key has replaced, and
// merges small segments. Offsets do not change, so each replica compacts independently.
export class Compaction {
  readonly #options: CompactionOptions
  /** No key appears twice before this offset. Segments after it are "dirty". */
  #cleanEnd = 0
  readonly #turns = new InOrder()

  constructor(options: CompactionOptions) {
    this.#options = options
  }

  /** Runs a pass if a third or more of the sealed bytes are dirty. Rejects with `no-space`, or a disk's failure. */
  run(wallMs: number): Promise<void> {
    return this.#turns.run(() => this.#pass(wallMs))
  }

  /** Filters one sealed segment. Returns false if it was merged or removed meanwhile. Rejects as {@link run} does. */
  thin(segment: Segment, isKept: (record: LogRecord) => boolean): Promise<boolean> {
    const exists = (): boolean => this.#options.segments.sealed.includes(segment)
    return this.#turns.run(async () => exists() && (await this.#rewrite([segment], isKept)))
  }

  async #pass(wallMs: number): Promise<void> {
    const { segments, model, segmentBytes } = this.#options
    const committed = segments.sealed.filter(({ end }) => end <= model.stable)
    const dirty = committed.filter(({ end }) => end > this.#cleanEnd)
    if (dirty.length === 0 || 3 * bytesOf(dirty) < bytesOf(committed)) return
    const { newest, end } = await this.#newestOffsets(dirty)
    const isKept = ({ key, value, offset, timeMs }: LogRecord): boolean =>
      key === undefined ||
      (offset >= (newest.get(byteStringFromBytes(key)) ?? 0) &&
        (value !== undefined || wallMs - timeMs < tombstoneMs))
    const cleaned = committed.filter((segment) => segment.end <= end)
    // Oldest first, so that a tombstone is never dropped before the value that it deletes.
    for (const run of runsOf(cleaned, segmentBytes)) if (!(await this.#rewrite(run, isKept))) return
    this.#cleanEnd = end
  }

  /** Maps each key to its newest offset, as far as memory allows. `end` is where the scan stopped. */
  async #newestOffsets(dirty: readonly Segment[]): Promise<{ newest: Map<string, number>; end: number }> {
    const newest = new Map<string, number>()
    let bytes = 0
    let end = 0
    for (const segment of dirty) {
      if (bytes > maxKeysBytes) break
      for await (const frames of this.#framesOf(segment.base, segment.end))
        for (const { key, offset } of frames.flatMap((frame) => this.#recordsOf(frame))) {
          if (key === undefined) continue
          const sizeBefore = newest.size
          newest.set(byteStringFromBytes(key), offset)
          if (newest.size > sizeBefore) bytes += keyOverheadBytes + key.byteLength
        }
      end = segment.end
    }
    return { newest, end }
  }

  /** Merges and filters adjacent segments. Returns false if a trim removed some of them meanwhile. */
  async #rewrite(run: readonly Segment[], isKept: (record: LogRecord) => boolean): Promise<boolean> {
    const { files, segments } = this.#options
    const { disk, latch } = files
    const merged = new Segment(files.directory, (run[0] as Segment).base)
    const { end } = run.at(-1) as Segment
    const path = `${merged.path}.tmp`
    const guarded = <T>(work: () => Promise<T>): Promise<T> => segments.step(() => latch.guardNew(work))
    const file: DiskFile = await guarded(() => disk.open(path, { create: true }))
    try {
      for await (const frames of this.#framesOf(merged.base, end)) {
        const kept = frames.flatMap((frame) => this.#thinned(frame, isKept, frame.end === end))
        const position = merged.bytes
        for (const frame of kept) merged.add(frame)
        await guarded(() => file.write(position, merged.chunksOf(kept, position)))
      }
      await guarded(() => file.writeDurably(merged.bytes, [merged.seal()]))
      merged.forgetIndex()
      await file.close()
      return await segments.replace(run, merged, path)
    } finally {
      await file.close()
      await segments.step(() => disk.remove(path))
    }
  }

  /** Filters a frame's records. A segment's last frame stays even if empty, because it marks the segment's end. */
  #thinned(frame: Frame, isKept: (record: LogRecord) => boolean, isLast: boolean): Frame[] {
    const records = this.#recordsOf(frame)
    const kept = records.filter(isKept)
    if (kept.length === 0 && !isLast) return []
    if (kept.length > 0 && kept.length === records.length) return [frame]
    const batch = thinnedBatch(frame.offset, kept, compressionOf(frame.batch))
    return [makeFrame(frame.offset, frame.end, frame.timeMs, batch)]
  }

  #recordsOf(frame: Frame): LogRecord[] {
    const { model } = this.#options
    const records: LogRecord[] = []
    if (!model.isAborted(frame.offset)) readBatch(frame.batch, frame, model.start, records)
    return records
  }

  async *#framesOf(base: number, end: number): AsyncIterable<Frame[]> {
    for (let offset = base; offset < end;) {
      const frames = (await this.#options.segments.read(offset, stepBytes)).filter(
        (frame) => frame.end <= end,
      )
      yield frames
      offset = frames.at(-1)?.end ?? end
    }
  }
}

function bytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Groups adjacent segments into runs of at most `maxBytes`. */
function runsOf(segments: readonly Segment[], maxBytes: number): Segment[][] {
  const runs: Segment[][] = []
  for (const segment of segments) {
    const last = runs.at(-1)
    if (last !== undefined && bytesOf(last) + segment.bytes <= maxBytes) last.push(segment)
    else runs.push([segment])
  }
  return runs
}
