import { forUpkeep } from '../../../../core/contracts/beat.ts'
import { type AlthingError, asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { ReadRequest } from '../../../../core/contracts/log.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import type { PartitionModel } from '../../model/partition-model.ts'
import type { ReplicatedGroup } from '../../../../cluster/replication/replicated-group.ts'
import type { Callback } from '../../../../cluster/store/group-copy.ts'
import { type Frame, frameBytes } from './frame.ts'
import { encodeFrames } from './queries.ts'
import type { ReadPacer } from './read-pacer.ts'
import type { Segments } from './segments.ts'

export interface PartitionReadersOptions {
  readonly world: World
  readonly model: PartitionModel
  readonly segments: Segments
  readonly group: ReplicatedGroup
  readonly pacer: ReadPacer
}

interface Read extends Required<ReadRequest> {
  readonly done: Callback<Uint8Array>
}

/** The longest that a read waits, so that a node need not be told when a reader goes away. */
export const maxReadWaitMs = 10_000
/** Behind an open transaction, the reader must soon check whether its writer has died. */
const maxBlockedWaitMs = 1_000
const maxReads = 10_000

// Serves the reads of a partition's leader. Whatever a replica has applied is committed, so records are returned at
// once.
// Only an empty reply or an out-of-range error waits until a quorum has confirmed the leader.
export class PartitionReaders {
  readonly #options: PartitionReadersOptions
  readonly #waiting = new Map<Read, { readonly timer: Timer; readonly untilMs: number }>()
  #readingFiles = 0

  constructor(options: PartitionReadersOptions) {
    this.#options = options
  }

  /** Committed records end at `model.stable`. Between that and the high watermark, an open transaction blocks. */
  read(request: Required<ReadRequest>, done: Callback<Uint8Array>): void {
    const { model } = this.#options
    const read = { ...request, done }
    if (this.#waiting.size + this.#readingFiles >= maxReads)
      done(refusal('overloaded', `the partition is at its limit of ${maxReads} concurrent reads`), undefined)
    else if (this.#hasRecords(read)) this.#serve(read)
    else if (read.waitMs === 0 || read.offset < model.start || read.offset > model.highWatermark)
      this.#serveConfirmed(read)
    else {
      const isBlocked = read.offset < model.highWatermark
      this.#wait(read, Math.min(read.waitMs, isBlocked ? maxBlockedWaitMs : maxReadWaitMs))
    }
  }

  /** Serves the waiting reads that newly applied commands satisfy. */
  wake(): void {
    for (const [read, { timer }] of this.#waiting) {
      if (this.#hasRecords(read)) {
        timer.cancel()
        this.#waiting.delete(read)
        this.#serve(read)
      } else if (read.offset < this.#options.model.highWatermark) this.#wait(read, maxBlockedWaitMs)
    }
  }

  dismiss(error: AlthingError): void {
    for (const [{ done }, { timer }] of this.#waiting) {
      timer.cancel()
      done(error, undefined)
    }
    this.#waiting.clear()
  }

  /** Starts or shortens a read's wait. */
  #wait(read: Read, waitMs: number): void {
    const { world } = this.#options
    const { clock, timers } = waitMs > maxBlockedWaitMs ? forUpkeep(world) : world
    const before = this.#waiting.get(read)
    const untilMs = clock.monotonicMs() + waitMs
    if (before !== undefined && before.untilMs <= untilMs) return
    before?.timer.cancel()
    const timer = timers.after(waitMs, () => {
      this.#waiting.delete(read)
      this.#serveConfirmed(read)
    })
    this.#waiting.set(read, { timer, untilMs })
  }

  #hasRecords({ offset }: Read): boolean {
    const { model } = this.#options
    return offset >= model.start && offset < model.stable
  }

  #serveConfirmed(read: Read): void {
    this.#options.group.readBarrier((error) => {
      if (error !== undefined) read.done(error, undefined)
      else if (this.#hasRecords(read)) this.#serve(read)
      else this.#answer(read, [])
    })
  }

  #serve(read: Read): void {
    const { segments, pacer } = this.#options
    const recent = segments.recent.from(read.offset)
    if (recent !== undefined) {
      this.#answer(read, recent)
      return
    }
    this.#readingFiles++
    const fromFile = (): Promise<Frame[]> => segments.read(read.offset, read.bytesMax)
    const reading = segments.isFarBehind(read.offset) ? pacer.inTurn(fromFile) : fromFile()
    reading
      .finally(() => this.#readingFiles--)
      .then(
        (frames) => this.#answer(read, frames),
        (error: unknown) => read.done(this.#options.group.failure ?? asAlthingError(error), undefined),
      )
  }

  /** Answers according to the model's current state, because a trim may have happened during the file read. */
  #answer({ offset, bytesMax, done }: Read, frames: readonly Frame[]): void {
    const { model } = this.#options
    const problem = this.#problemAt(offset)
    if (problem !== undefined) {
      done(problem, undefined)
      return
    }
    const { stable } = model
    const shown: Frame[] = []
    let next = offset
    let bytes = 0
    for (const frame of frames) {
      if (bytes > 0 && bytes + frameBytes(frame) > bytesMax) break
      // Skip ahead over the gap, since there is nothing to read before the open transaction.
      if (frame.end > stable) {
        next = Math.max(next, Math.min(stable, frame.offset))
        break
      }
      next = frame.end
      if (model.isAborted(frame.offset)) continue
      shown.push(frame)
      bytes += frameBytes(frame)
    }
    done(undefined, encodeFrames(next, model.highWatermark, shown))
  }

  #problemAt(offset: number): AlthingError | undefined {
    const { model, segments, group } = this.#options
    const { start, highWatermark } = model
    if (offset < start) {
      const message = `offset ${offset} has been deleted; the partition starts at ${start}`
      return refusal('compacted', message, { start })
    }
    if (offset > highWatermark) {
      const message = `offset ${offset} is past the end of the partition, which is at offset ${highWatermark}`
      return refusal('future-revision', message, { highWatermark })
    }
    if (offset >= segments.base) return undefined
    // The file is gone: this replica has fetched a newer leader's state, or lost files, which its upkeep will notice.
    const message = `this node has no log segment of this partition that contains offset ${offset}`
    return group.failure ?? refusal('unavailable', message)
  }
}
