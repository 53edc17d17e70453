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
  /** A write has failed, or a file is damaged. */
  failed(cause: unknown): void
}

/** Frames gather until they are worth a call of the system. */
const minWriteBytes = 256 * 1024

/**
 * The committed batches of one copy of a partition, on its disk. They are written behind the write-ahead log, which keeps them safe until {@link Segments.sync}. All work on the
 * files is done one step after the other, so a read finds every frame that was appended before it, and no file goes while it is read.
 */
export class Segments {
  readonly recent = new RecentFrames()
  readonly #options: SegmentsOptions
  readonly #all: Segment[]
  /** The last one, unless that is sealed. */
  #active: Segment | undefined
  #end: number
  #unwritten: Frame[] = []
  #unwrittenBytes = 0
  /** The one that is written, and the sealed one that was read last. */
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

  /** Nothing before this offset is here. */
  get base(): number {
    return this.#all[0]?.base ?? this.#end
  }

  get end(): number {
    return this.#end
  }

  /** Of the last frame. */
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

  /** More than a whole segment lies between the offset and the end. */
  isFarBehind(offset: number): boolean {
    return offset < (this.#all.at(-3)?.end ?? 0)
  }

  /** Passes over a frame that is here already: it was fetched from the leader, or outlived a restart. */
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

  /** Hands what has gathered to the system. */
  write(): void {
    const segment = this.#active
    if (segment === undefined || this.#unwritten.length === 0) return
    const position = segment.bytes - this.#unwrittenBytes
    const chunks = segment.chunksOf(this.#unwritten, position)
    this.#unwritten = []
    this.#unwrittenBytes = 0
    this.#inBackground(async () => (await this.#fileOf(segment)).write(position, chunks))
  }

  /** The next frame begins a new segment. */
  seal(): void {
    const segment = this.#active
    if (segment === undefined) return
    this.write()
    this.#active = undefined
    this.#inBackground(async () => {
      const file = await this.#fileOf(segment)
      await file.writeDurably(segment.bytes, [segment.seal()])
      // A truncation at the start counts too.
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

  /** Frames that end after `offset`, of one segment: at least one if there is any, and about `maxBytes`. The first may begin before the offset. */
  read(offset: number, maxBytes: number): Promise<Frame[]> {
    return this.#find(
      ({ end }) => end > offset,
      (mark) => mark.offset > offset,
      ({ end }) => end > offset,
      maxBytes,
    )
  }

  /** Of the first frame of `timeMs` or later. */
  async offsetAtTime(timeMs: number): Promise<number | undefined> {
    const isLate = (each: { readonly timeMs: number }): boolean => each.timeMs >= timeMs
    return (await this.#find(isLate, isLate, isLate, 1))[0]?.offset
  }

  /** Of a frame from which on there are `bytes`, or a little more. */
  async offsetOfLast(bytes: number): Promise<number | undefined> {
    let excess = this.bytes - bytes
    if (excess <= 0) return undefined
    for (const segment of this.#all) {
      const position = excess
      excess -= segment.bytes
      if (excess >= 0) continue
      const isIn = (other: Segment): boolean => other.end > segment.base
      return (
        await this.#find(
          isIn,
          (mark) => mark.position > position,
          () => true,
          1,
        )
      )[0]?.offset
    }
    return undefined
  }

  /** Removes the segments that end by `offset`. Where that is past the end, the next frame follows there. */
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

  /** Puts the sealed file at `path`, which `merged` describes, in the place of neighbouring segments. `false`: one of them has gone meanwhile. */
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

  /** Works on the files when it is its turn. A failure is the node's, unless it is `no-space`. */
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
    // `step` has told of the failure.
    this.step(work).catch(() => undefined)
  }

  #begin(): Segment {
    const segment = new Segment(this.#options.files.directory, this.#end)
    this.#all.push(segment)
    this.#unsealed.add(segment)
    return segment
  }

  /** The three conditions are false up to some segment, mark and frame, and true from there on. */
  #find(
    isIn: (segment: Segment) => boolean,
    isPast: (mark: Mark) => boolean,
    isWanted: (frame: Frame) => boolean,
    maxBytes: number,
  ): Promise<Frame[]> {
    // Frames that are appended from now on may not be in their file when this has its turn.
    const active = this.#active
    const writtenBytes = active?.bytes ?? 0
    const writtenEnd = this.#end
    this.write()
    return this.step(async () => {
      const segment = this.#all[firstWhere(this.#all.length, (i) => isIn(this.#all[i] as Segment))]
      if (segment === undefined || segment.base >= writtenEnd) return []
      const limit = segment === active ? writtenBytes : segment.bytes
      const file = await this.#fileOf(segment)
      for (let position = await segment.positionBefore(file, isPast); position < limit; ) {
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
