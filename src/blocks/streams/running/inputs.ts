// The inputs of a stream job's instance. `SourceInput` reads a user's topic, and `ShuffleInput` an earlier stage.
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { Log, Partition } from '../../../core/contracts/log.ts'
import { diverged } from '../../../core/block/pairing.ts'
import { bytesCodec } from '../../../core/store/codecs.ts'
import { MessageFormat } from '../../topics/message-format.ts'
import { PartitionReader, type ReaderParts } from '../../topics/partition-reader.ts'
import type { InputCheckpoint } from '../jobs/job-records.ts'
import type { StreamEvent } from '../stream-event.ts'
import { type Progress, progressAt } from './progress.ts'
import { readShuffled } from './shuffle-format.ts'

export interface InputParts extends StoreParts {
  readonly log: Log
  readonly of: Partition
  readonly saved: InputCheckpoint
  readonly mayRepeat: boolean
  /** Called when there may be events to take, or the progress has changed. */
  onChange(this: void): void
}

/** One partition that an instance reads. */
export interface Input {
  /** True if it reads a topic of the user, and so pauses for a savepoint. */
  readonly isSource: boolean
  readonly isReady: boolean
  /** The progress of the events still to come: one entry for a user's topic, or else one for each sending instance. */
  readonly progress: readonly Progress[]
  /** Returns the next events, if any. Throws the error of the reader, or of a user's function. */
  take(): Promise<readonly StreamEvent[]> | readonly StreamEvent[]
  /** Periodic upkeep, called between batches. */
  upkeep(): Promise<void>
  checkpoint(): InputCheckpoint
  /** Called once the last checkpoint is committed. */
  committed(saved: InputCheckpoint): void
  stop(): void
}

/** Reads are sized as if this many partitions shared them, so that their events die before the collector moves them. */
const readShare = 128
const trimEveryMs = 10_000

/** A partition of the internal topic through which an earlier stage sends its events. */
export class ShuffleInput implements Input {
  readonly isSource = false
  readonly progress: Progress[]
  readonly #parts: InputParts
  readonly #reader: PartitionReader<Uint8Array>
  readonly #receivedBytes: number[]
  #committedOffset: number
  #trimmedOffset = 0
  #trimAtMs = 0

  constructor(parts: InputParts) {
    const { saved, world } = parts
    this.#parts = parts
    this.progress = saved.watermarksMs.map((watermarkMs, i) => {
      const [readMs = watermarkMs, aheadMs = watermarkMs, quietMs = 0] = saved.progressMs?.[i] ?? []
      return { watermarkMs, readMs, aheadMs, quietMs }
    })
    this.#receivedBytes = [...saved.receivedBytes]
    this.#committedOffset = saved.offset
    this.#reader = readerOf({ ...parts, format: new MessageFormat({ codec: bytesCodec }, world) })
  }

  get isReady(): boolean {
    return this.#reader.isReady
  }

  take(): readonly StreamEvent[] {
    const { data } = this.#reader.take()
    const { sender, progress, events } = readShuffled(data)
    // Without transactions, a sender that restarted from its checkpoint repeats its earlier progress.
    const { watermarkMs } = this.progress[sender] as Progress
    this.progress[sender] = progress.watermarkMs < watermarkMs ? progressAt(watermarkMs) : progress
    this.#receivedBytes[sender] = (this.#receivedBytes[sender] as number) + data.byteLength
    return events
  }

  /** Trims the topic, since nobody needs the records that a checkpoint covers. */
  async upkeep(): Promise<void> {
    const { world, log, of } = this.#parts
    if (!this.#reader.isChecked) return
    const offset = Math.min(this.#committedOffset, this.#reader.position)
    if (offset === this.#trimmedOffset || world.clock.monotonicMs() < this.#trimAtMs) return
    this.#trimAtMs = world.clock.monotonicMs() + trimEveryMs
    await log.trim(of, offset).then(
      () => (this.#trimmedOffset = offset),
      () => {},
    )
  }

  checkpoint(): InputCheckpoint {
    return {
      offset: this.#reader.position,
      anchor: this.#reader.anchor,
      ...savedProgress(this.progress),
      receivedBytes: [...this.#receivedBytes],
    }
  }

  committed({ offset }: InputCheckpoint): void {
    this.#committedOffset = offset
  }

  stop(): void {
    this.#reader.stop()
  }
}

export function savedProgress(
  all: readonly Progress[],
): Pick<InputCheckpoint, 'watermarksMs' | 'progressMs'> {
  return {
    watermarksMs: all.map(({ watermarkMs }) => watermarkMs),
    progressMs: all.map(({ readMs, aheadMs, quietMs }) => [readMs, aheadMs, quietMs]),
  }
}

export function readerOf<Data>(
  parts: InputParts & Pick<ReaderParts<Data>, 'format' | 'until' | 'onCaughtUp'>,
): PartitionReader<Data> {
  const { world, log, of, saved, mayRepeat } = parts
  return new PartitionReader({
    ...parts,
    offset: saved.offset,
    anchor: saved.anchor,
    onDiverged({ offset }) {
      const problem = `partition ${of.partition} of '${of.topic}' has lost messages that a stream job has counted`
      if (!mayRepeat && (log.place !== undefined || saved.anchor === undefined))
        throw diverged(
          `${problem}. To keep its state and go on at offset ${offset}, run it once with delivery: 'at-least-once'; to start over, run \`althing streams remove\``,
          of,
        )
      world.logger.log('warn', `${problem}; resuming at the first newer message`, { ...of, offset })
    },
    partitions: readShare,
    unreadable: 'fail',
  })
}
