import { thinnedBatch } from '../../models/log/batch.ts'
import { PartitionModel } from '../../models/log/partition-model.ts'
import type { GroupFiles } from '../../replication/storage/group-files.ts'
import { framesIn, makeFrame } from './frame.ts'
import { Segments } from './segments.ts'

const readBytes = 256 * 1024
const segmentBytes = 32 * 1024 * 1024

/** A copy of a partition at one moment, for a backup. Its open transactions stay open: the store of the same backup decides them. */
export interface FrozenPartition {
  readonly model: PartitionModel
  /** Whole frames, as they are stored, up to the model's high watermark. A trim may take the oldest away meanwhile. */
  readonly frames: AsyncIterable<Uint8Array>
  /** Compaction waits for this: it would drop records for the sake of newer ones that the backup lacks. */
  release(): void
}

export function freezePartition(
  live: PartitionModel,
  segments: Segments,
  release: () => void,
): FrozenPartition {
  const model = new PartitionModel()
  model.restore(live.snapshot())
  return { model, frames: framesOf(model, segments), release }
}

async function* framesOf(model: PartitionModel, segments: Segments): AsyncIterable<Uint8Array> {
  const { highWatermark } = model
  for (let offset = model.start; offset < highWatermark; ) {
    const frames = (await segments.read(offset, readBytes)).filter(({ end }) => end <= highWatermark)
    if (frames.length > 0) yield Buffer.concat(frames.flatMap(({ head, batch }) => [head, batch]))
    offset = frames.at(-1)?.end ?? highWatermark
  }
}

/** Writes what a {@link FrozenPartition} gave into the folder of a new copy. */
export class PartitionRestorer {
  readonly #model: PartitionModel
  readonly #segments: Segments
  #timeMs = 0

  static async open(files: GroupFiles, model: PartitionModel): Promise<PartitionRestorer> {
    // A failed write fails the next call too.
    return new PartitionRestorer(model, await Segments.open({ files, segmentBytes, failed: () => {} }, 0))
  }

  private constructor(model: PartitionModel, segments: Segments) {
    this.#model = model
    this.#segments = segments
  }

  async add(frames: Uint8Array): Promise<void> {
    for (const frame of framesIn(frames)) {
      this.#segments.append(frame)
      this.#timeMs = frame.timeMs
    }
    await this.#segments.step(async () => {})
  }

  /** The records are durable when this resolves, with the snapshot that stands for them. */
  async finish(): Promise<Uint8Array[]> {
    const { start, highWatermark: end } = this.#model
    this.#segments.dropBefore(start)
    // A trim may have taken the last frame during the backup. One without records says where the partition ends.
    if (this.#segments.end < end)
      this.#segments.append(makeFrame(end - 1, end, this.#timeMs, thinnedBatch(end - 1, [], 'none')))
    await this.#segments.sync()
    return this.#model.snapshot()
  }
}
