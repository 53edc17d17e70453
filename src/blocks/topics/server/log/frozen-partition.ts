import { thinnedBatch } from '../../model/batch.ts'
import type { LogCommand } from '../../model/commands.ts'
import { PartitionModel } from '../../model/partition-model.ts'
import type { GroupFiles } from '../../../../cluster/storage/group-files.ts'
import { frameOf, framesIn, makeFrame } from './frame.ts'
import { Segments } from './segments.ts'

const readBytes = 256 * 1024
const segmentBytes = 32 * 1024 * 1024

/** A point-in-time view of a partition, for a backup. Open transactions stay open: the backed-up store decides them. */
export interface FrozenPartition {
  readonly model: PartitionModel
  /** The stored frames up to the model's high watermark. A trim may remove the oldest meanwhile. */
  readonly frames: AsyncIterable<Uint8Array>
  /** Lets compaction resume. It would otherwise drop records in favor of newer ones that the backup lacks. */
  release(): void
}

export function freezePartition(
  live: PartitionModel,
  segments: Segments,
  release: () => void,
): FrozenPartition {
  const model = new PartitionModel()
  model.restore(live.snapshot())
  return { model, frames: framesOf(model, model.highWatermark, segments), release }
}

/** Applies further commands to the frozen model, and adds their frames. */
export function withCommands(frozen: FrozenPartition, commands: readonly LogCommand[]): FrozenPartition {
  const added = commands.flatMap((command) => frameOf(command, frozen.model.apply(command)) ?? [])
  async function* frames(): AsyncIterable<Uint8Array> {
    yield* frozen.frames
    for (const { head, batch, end } of added) if (end > frozen.model.start) yield Buffer.concat([head, batch])
  }
  return { ...frozen, frames: frames() }
}

async function* framesOf(
  model: PartitionModel,
  highWatermark: number,
  segments: Segments,
): AsyncIterable<Uint8Array> {
  for (let offset = model.start; offset < highWatermark;) {
    const frames = (await segments.read(offset, readBytes)).filter(({ end }) => end <= highWatermark)
    if (frames.length > 0) yield Buffer.concat(frames.flatMap(({ head, batch }) => [head, batch]))
    offset = frames.at(-1)?.end ?? highWatermark
  }
}

/** Writes the frames of a {@link FrozenPartition} into the directory of a new replica. */
export class PartitionRestorer {
  readonly #model: PartitionModel
  readonly #segments: Segments
  #timeMs = 0

  static async open(files: GroupFiles, model: PartitionModel): Promise<PartitionRestorer> {
    // No `failed` handler is needed, because a failed write also fails the next call.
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

  /** Makes the records durable, and returns the snapshot that covers them. */
  async finish(): Promise<Uint8Array[]> {
    const { start, highWatermark: end } = this.#model
    this.#segments.dropBefore(start)
    // A trim may have removed the last frame during the backup. An empty frame marks where the partition ends.
    if (this.#segments.end < end)
      this.#segments.append(makeFrame(end - 1, end, this.#timeMs, thinnedBatch(end - 1, [], 'none')))
    await this.#segments.sync()
    return this.#model.snapshot()
  }
}
