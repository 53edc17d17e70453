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
  /** There may be something to take, or its progress has changed. */
  onChange(this: void): void
}

/** One partition that an instance reads. */
export interface Input {
  /** It reads a topic of the user, and stops for a savepoint. */
  readonly isSource: boolean
  readonly isReady: boolean
  /** Of the events that are still to be taken: one for a topic of the user, and otherwise one for each instance that sends. */
  readonly progress: readonly Progress[]
  /** Some events, or none. Fails with what the reader or a user's function has failed of. */
  take(): Promise<readonly StreamEvent[]> | readonly StreamEvent[]
  /** From time to time, between batches. */
  tend(): Promise<void>
  checkpoint(): InputCheckpoint
  /** The last checkpoint is committed. */
  committed(saved: InputCheckpoint): void
  stop(): void
}

/** Small reads: their events are garbage before the collector has to move them. */
const sharing = 128
const trimEveryMs = 10_000

/** A partition of the topic that an earlier stage sends its events through. */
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
    // A sender that has gone back to its checkpoint repeats what it has said, if the log has no transactions.
    const { watermarkMs } = this.progress[sender] as Progress
    this.progress[sender] = progress.watermarkMs < watermarkMs ? progressAt(watermarkMs) : progress
    this.#receivedBytes[sender] = (this.#receivedBytes[sender] as number) + data.byteLength
    return events
  }

  /** Nobody needs what a checkpoint covers. */
  async tend(): Promise<void> {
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
    partitions: sharing,
    unreadable: 'fail',
  })
}
