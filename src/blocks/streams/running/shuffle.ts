import type { NewRecord } from '../../../core/contracts/log.ts'
import { keyToBytes } from '../../topics/binary-keys.ts'
import { partitionOfKey } from '../../topics/murmur2.ts'
import type { Changes } from '../../topics/transaction-draft.ts'
import type { Combining } from '../graph.ts'
import { addToTotal } from '../operators/totals.ts'
import type { KeyedEvent } from '../stream-event.ts'
import { isSameProgress, type Progress, progressAt } from './progress.ts'
import { progressRecord, RecordWriter } from './shuffle-format.ts'

type PaneTotal = { -readonly [Field in keyof KeyedEvent]-?: KeyedEvent[Field] }

const recordBytes = 64 * 1024
/** The estimated size of a pre-aggregated total, until it is written. */
const totalBytes = 32

/** Buffers the events that one instance sends to the next stage, partitioned by key. It may pre-aggregate them. */
export class ShuffleWriter {
  readonly topic: string
  /** The bytes sent to each partition since the job began. */
  readonly sentBytes: number[]
  /** No event that is added from now on has an earlier clock. */
  watermarkMs = 0
  readonly #sender: number
  readonly #combining: Combining | undefined
  /** The pre-aggregated totals, by the start of their pane (a slice of time) and by key. */
  readonly #totals = new Map<number, Map<string, PaneTotal>>()
  readonly #open: (RecordWriter | undefined)[] = []
  #records: NewRecord[][]
  /** The progress at the last `take`. */
  #sentProgress = progressAt(0)

  constructor(topic: string, sender: number, sentBytes: readonly number[], combining?: Combining) {
    this.topic = topic
    this.#sender = sender
    this.#combining = combining
    this.sentBytes = [...sentBytes]
    this.#records = sentBytes.map(() => [])
  }

  /** Buffers an event, or adds it to the total of its key and pane. Returns the added bytes. */
  add(event: KeyedEvent): number {
    if (this.#combining === undefined) return this.#write(event)
    const { paneMs, aggregate } = this.#combining
    const { key, timeMs, clockMs, origin } = event
    const startMs = Math.floor(timeMs / paneMs) * paneMs
    // One of the event's windows may have closed, which only the receiver can decide.
    if (clockMs >= startMs + paneMs) return this.#write(event)
    let totals = this.#totals.get(startMs)
    if (totals === undefined) this.#totals.set(startMs, (totals = new Map()))
    const total = totals.get(key)
    const data = addToTotal(aggregate, total?.data, event)
    if (total === undefined) {
      totals.set(key, { key, data, timeMs, clockMs, origin, count: 1 })
      return totalBytes
    }
    total.data = data
    total.count++
    if (timeMs > total.timeMs) total.timeMs = timeMs
    if (clockMs > total.clockMs) total.clockMs = clockMs
    return 0
  }

  /** Returns the buffered records, and sends any new progress to every partition. */
  take(progress: Progress): Changes['appends'] {
    for (const totals of this.#totals.values()) for (const total of totals.values()) this.#write(total)
    this.#totals.clear()
    const hasProgressed = !isSameProgress(progress, this.#sentProgress)
    this.#sentProgress = progress
    for (const [partition, records] of this.#records.entries())
      if (hasProgressed || records.length > 0 || this.#open[partition] !== undefined)
        this.#endRecord(partition, progress)
    const appends = this.#records.map((records, partition) => ({ topic: this.topic, partition, records }))
    this.#records = this.sentBytes.map(() => [])
    return appends.filter(({ records }) => records.length > 0)
  }

  #write(event: KeyedEvent): number {
    const partitions = this.sentBytes.length
    const partition = partitions === 1 ? 0 : partitionOfKey(keyToBytes(event.key), partitions)
    const writer = (this.#open[partition] ??= new RecordWriter())
    const before = writer.bytes
    writer.add(event)
    const { bytes } = writer
    // Totals that wait here may be behind the newest watermark.
    const watermarkMs = this.#combining === undefined ? this.watermarkMs : this.#sentProgress.watermarkMs
    if (bytes >= recordBytes) this.#endRecord(partition, progressAt(watermarkMs))
    return bytes - before
  }

  #endRecord(partition: number, progress: Progress): void {
    const value =
      this.#open[partition]?.finish(this.#sender, progress) ?? progressRecord(this.#sender, progress)
    this.#open[partition] = undefined
    this.#records[partition]?.push({ value })
    this.sentBytes[partition] = (this.sentBytes[partition] as number) + value.length
  }
}
