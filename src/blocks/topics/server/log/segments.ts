import { InOrder } from '../../../../core/base/in-order.ts'
import { assert } from '../../../../core/base/assert.ts'
import { firstWhere } from '../../../../core/base/first-where.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { DiskFile } from '../../../../core/contracts/world.ts'
import type { GroupFiles } from '../../../../cluster/storage/group-files.ts'
import { closedError } from '../../../../cluster/wal/failure-latch.ts'
import { type Frame, frameBytes } from './frame.ts'
import { RecentFrames } from './recent-frames.ts'
import { recoverSegments } from './recover-segments.ts'
import { indexStrideBytes, type Mark, Segment } from './segment.ts'

export interface SegmentsOptions {
  readonly files: GroupFiles
  /** A segment of this size is sealed. */
  readonly segmentBytes: number
  /** Called when a write fails, or a file is damaged. */
  failed(cause: unknown): void
}

/** Frames are buffered until they are worth a system call. */
const minWriteBytes = 256 * 1024

/**
 * The committed batches of one replica of a partition, on disk. They are written after the write-ahead log, which
 * keeps them safe until {@link Segments.sync}. File operations run one at a time, so a read finds every frame
 * appended before it, and no file is removed while it is read.
 */
export class Segments {
  readonly recent = new RecentFrames()
  readonly #options: SegmentsOptions
  readonly #all: Segment[]
  /** The last segment, unless it is sealed. */
  #active: Segment | undefined
  #end: number
  #unwritten: Frame[] = []
  #unwrittenBytes = 0
  /** The open files: the one being written, and the sealed one that was read last. */
  readonly #open = new Map<Segment, DiskFile>()
  readonly #unsealed = new Set<Segment>()
  readonly #steps = new InOrder()
  #isClosed = false

  /** See {@link recoverSegments}. */
  static async open(options: SegmentsOptions, durableEnd: number): Promise<Segments> {
    return new Segments(options, await recoverSegments(options.files, durableEnd), durableEnd)
  }

  private constructor(options: SegmentsOptions, found: Segment[], durableEnd: number) {
    this.#options = options
    this.#all = found
    this.#active = found.at(-1)
    this.#end = this.#active?.end ?? durableEnd
    if (this.#active !== undefined) this.#unsealed.add(this.#active)
    options.files.onClose(() => this.#close())
  }

  /** The lowest offset that is stored. */
  get base(): number {
    return this.#all[0]?.base ?? this.#end
  }

  get end(): number {
    return this.#end
  }

  /** The time of the last frame. */
  get timeMs(): number | undefined {
    return this.#all.at(-1)?.timeMs
  }

  get bytes(): number {
    return this.#all.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get sealed(): readonly Segment[] {
    return this.#all.filter((each) => each !== this.#active)
  }

  get hasOpenSegment(): boolean {
    return this.#active !== undefined
  }

  /** Whether more than a whole segment is between the offset and the end. */
  isFarBehind(offset: number): boolean {
    return offset < (this.#all.at(-3)?.end ?? 0)
  }

  /** Ignores a frame that is already stored, because it was fetched from the leader or survived a restart. */
  append(frame: Frame): void {
    if (frame.end <= this.#end) return
    assert(frame.offset >= this.#end, 'frames do not overlap', { offset: frame.offset, end: this.#end })
    this.#active ??= this.#begin()
    this.#active.add(frame)
    this.#end = frame.end
    this.recent.add(frame)
    this.#unwritten.push(frame)
    this.#unwrittenBytes += frameBytes(frame)
    if (this.#active.bytes >= this.#options.segmentBytes) this.seal()
    else if (this.#unwrittenBytes >= minWriteBytes) this.write()
  }

  /** Starts writing the buffered frames, without a sync. */
  write(): void {
    const segment = this.#active
    if (segment === undefined || this.#unwritten.length === 0) return
    const position = segment.bytes - this.#unwrittenBytes
    const chunks = segment.chunksOf(this.#unwritten, position)
    this.#unwritten = []
    this.#unwrittenBytes = 0
    this.#inBackground(async () => (await this.#fileOf(segment)).write(position, chunks))
  }

  /** Seals the active segment. The next frame starts a new one. */
  seal(): void {
    const segment = this.#active
    if (segment === undefined) return
    this.write()
    this.#active = undefined
    this.#inBackground(async () => {
      const file = await this.#fileOf(segment)
      await file.writeDurably(segment.bytes, [segment.seal()])
      // This also makes the truncation during recovery durable.
      await file.sync()
      this.#unsealed.delete(segment)
      await this.#release(segment)
    })
  }

  /** Every frame appended so far is durable when this resolves. */
  sync(): Promise<void> {
    const { disk, directory } = this.#options.files
    const segment = this.#active
    this.write()
    return this.step(async () => {
      if (segment !== undefined) await (await this.#fileOf(segment)).sync()
      await disk.syncDirectory(directory)
    })
  }

  /** Reads about `maxBytes` of the frames that end after `offset`, from one segment: at least one, if any exists. */
  read(offset: number, maxBytes: number): Promise<Frame[]> {
    const endsAfter = ({ end }: { readonly end: number }): boolean => end > offset
    return this.#find(endsAfter, (mark) => mark.offset > offset, endsAfter, maxBytes)
  }

  /** The offset of the first frame at or after `timeMs`. */
  async offsetAtTime(timeMs: number): Promise<number | undefined> {
    const isLate = (each: { readonly timeMs: number }): boolean => each.timeMs >= timeMs
    return (await this.#find(isLate, isLate, isLate, 1))[0]?.offset
  }

  /** The offset from which the remaining frames have `bytes`, or a little more. `undefined` if all are within that. */
  async offsetOfLast(bytes: number): Promise<number | undefined> {
    let excess = this.bytes - bytes
    if (excess <= 0) return undefined
    for (const segment of this.#all) {
      const position = excess
      excess -= segment.bytes
      if (excess >= 0) continue
      const isIn = (other: Segment): boolean => other.end > segment.base
      const isPast = (mark: Mark): boolean => mark.position > position
      return (await this.#find(isIn, isPast, () => true, 1))[0]?.offset
    }
    return undefined
  }

  /** Removes the segments that end at or before `offset`. If that is past the end, the next frame starts there. */
  dropBefore(offset: number): void {
    const count = firstWhere(this.#all.length, (i) => (this.#all[i] as Segment).end > offset)
    const gone = this.#all.splice(0, count)
    this.#end = Math.max(this.#end, offset)
    if (this.#all.length === 0) {
      this.#active = undefined
      this.#unwritten = []
      this.#unwrittenBytes = 0
      this.recent.clear()
    }
    if (gone.length > 0) this.#inBackground(() => this.#remove(gone))
  }

  /** Replaces adjacent segments with `merged`, whose sealed file is at `path`. Returns false if they are gone. */
  replace(old: readonly Segment[], merged: Segment, path: string): Promise<boolean> {
    const { disk, directory } = this.#options.files
    return this.step(async () => {
      const at = this.#all.indexOf(old[0] as Segment)
      if (at < 0) return false
      this.#all.splice(at, old.length, merged)
      await this.#release(old[0] as Segment)
      await disk.rename(path, merged.path)
      await disk.syncDirectory(directory)
      await this.#remove(old.slice(1))
      return true
    })
  }

  /** Runs a file operation after the earlier ones. Any failure but `no-space` fails the node. */
  step<T>(work: () => Promise<T>): Promise<T> {
    const { files, failed } = this.#options
    return this.#steps.run(async () => {
      if (this.#isClosed) throw closedError()
      try {
        files.latch.check()
        return await work()
      } catch (cause) {
        if (isAlthingError(cause, 'no-space')) throw cause
        const error = isAlthingError(cause, 'corrupt') ? cause : files.latch.fail(cause)
        failed(error)
        throw error
      }
    })
  }

  #inBackground(work: () => Promise<void>): void {
    // `step` has already reported the failure.
    this.step(work).catch(() => undefined)
  }

  #begin(): Segment {
    const segment = new Segment(this.#options.files.directory, this.#end)
    this.#all.push(segment)
    this.#unsealed.add(segment)
    return segment
  }

  /** Finds frames by segment, index mark and frame. Each test is false up to some point, and true from there on. */
  #find(
    isIn: (segment: Segment) => boolean,
    isPast: (mark: Mark) => boolean,
    isWanted: (frame: Frame) => boolean,
    maxBytes: number,
  ): Promise<Frame[]> {
    // Frames appended from now on may not be in their file yet when this step runs.
    const active = this.#active
    const writtenBytes = active?.bytes ?? 0
    const writtenEnd = this.#end
    this.write()
    return this.step(async () => {
      const segment = this.#all[firstWhere(this.#all.length, (i) => isIn(this.#all[i] as Segment))]
      if (segment === undefined || segment.base >= writtenEnd) return []
      const limit = segment === active ? writtenBytes : segment.bytes
      const file = await this.#fileOf(segment)
      for (let position = await segment.positionBefore(file, isPast); position < limit;) {
        const frames = await segment.readFrames(file, position, maxBytes + indexStrideBytes, limit)
        const first = frames.findIndex(isWanted)
        if (first >= 0) return frames.slice(first)
        for (const frame of frames) position += frameBytes(frame)
      }
      return []
    })
  }

  async #fileOf(segment: Segment): Promise<DiskFile> {
    const known = this.#open.get(segment)
    if (known !== undefined) return known
    const isUnsealed = this.#unsealed.has(segment)
    if (!isUnsealed)
      for (const other of [...this.#open.keys()]) if (!this.#unsealed.has(other)) await this.#release(other)
    const file = await this.#options.files.disk.open(segment.path, { create: isUnsealed })
    this.#open.set(segment, file)
    return file
  }

  async #release(segment: Segment): Promise<void> {
    const file = this.#open.get(segment)
    this.#open.delete(segment)
    segment.forgetIndex()
    await file?.close()
  }

  /** One by one, the oldest first, so that a crash leaves no gap between segments. */
  async #remove(segments: readonly Segment[]): Promise<void> {
    const { disk, directory } = this.#options.files
    for (const segment of segments) {
      await this.#release(segment)
      this.#unsealed.delete(segment)
      await disk.remove(segment.path)
      await disk.syncDirectory(directory)
    }
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    await this.#steps.idle
    await Promise.allSettled([...this.#open.values()].map((file) => file.close()))
  }
}
