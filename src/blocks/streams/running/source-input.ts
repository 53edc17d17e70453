import { errorText } from '../../../core/base/error-text.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import { keyToBytes } from '../../topics/binary-keys.ts'
import type { MessageFormat } from '../../topics/message-format.ts'
import { partitionOfKey } from '../../topics/murmur2.ts'
import type { PartitionReader } from '../../topics/partition-reader.ts'
import type { TopicMessage } from '../../topics/topic-types.ts'
import { type AwaitCalls, chained, type Step, type WaitingStep } from '../graph.ts'
import type { InputCheckpoint } from '../jobs/job-records.ts'
import { checkedTimeMs, type Emit, endOfTime, type StreamEvent } from '../stream-event.ts'
import type { SourceSettings } from '../stream-options.ts'
import type { LostEvents } from './bad-events.ts'
import { type Input, type InputParts, readerOf, savedProgress } from './inputs.ts'
import { type Progress, progressAt } from './progress.ts'
import { SourceTime } from './source-time.ts'

export interface SourceParts extends InputParts {
  readonly format: MessageFormat<unknown>
  readonly settings: SourceSettings
  readonly steps: readonly Step[]
  readonly lostEvents: LostEvents
  readonly awaitCalls: AwaitCalls
  /** The batch limit of the steps that come after this input's own. */
  maxBatch(): number
  /** True if a window, timer or held event of the job is waiting for time to advance. */
  isTimeNeeded(wallMs: number): boolean
  /** For a batch run: the offset at which to stop. */
  readonly end: number | undefined
  /** If an operator relies on the topic being partitioned by key: the number of partitions. */
  readonly keyedOver: number | undefined
}

const batchSize = 1_000
/** Each advance of time costs a commit in every stage. So a long idle partition advances rarely, unless needed. */
const dormant = { afterMs: 5_000, everyMs: 30_000 }

/** Replaces the data of a message that cannot be decoded. */
class Undecoded {
  readonly bytes: Uint8Array | undefined
  readonly error: AlthingError

  constructor(bytes: Uint8Array | undefined, cause: unknown) {
    this.bytes = bytes
    const message = `a message in a stream job's source topic cannot be read: ${errorText(cause)}`
    this.error = new AlthingError('corrupt', message, { cause })
  }
}

/** Reads one partition of a user's topic for a stream job: it gives messages their event times, and runs the steps. */
export class SourceInput implements Input {
  readonly isSource = true
  readonly #parts: SourceParts
  readonly #reader: PartitionReader<unknown>
  readonly #time: SourceTime
  readonly #emit: Emit
  readonly #waiting: WaitingStep[] = []
  #taken: StreamEvent[] = []
  #lastMessageMs: number
  #advanceAtMs = 0

  constructor(parts: SourceParts) {
    const { saved, settings, end, world, format, lostEvents, onChange } = parts
    this.#parts = parts
    this.#time = new SourceTime(settings, saved)
    this.#lastMessageMs = world.clock.monotonicMs()
    const reject = (event: StreamEvent, error: unknown): void => lostEvents.reject(event, error)
    this.#emit = chained(parts.steps, (event) => this.#taken.push(event), {
      world,
      reject,
      awaitCalls: parts.awaitCalls,
      waiting: this.#waiting,
    })
    const decode: typeof format.decode = (bytes, headers) => {
      try {
        const decoded = format.decode(bytes, headers)
        return decoded instanceof Promise
          ? decoded.catch((error: unknown) => ({ data: new Undecoded(bytes, error) }))
          : decoded
      } catch (error) {
        return { data: new Undecoded(bytes, error) }
      }
    }
    const store = { store: parts.store, world, log: parts.log, of: parts.of, mayRepeat: parts.mayRepeat }
    const options = { saved, format: { decode }, until: end, onChange, onCaughtUp: onChange }
    this.#reader = readerOf({ ...store, ...options })
  }

  get isReady(): boolean {
    return this.#reader.isReady
  }

  /** How far event time has come: at its end after a batch run's last offset, and at 0 during a preload. */
  get progress(): readonly Progress[] {
    const { end, saved } = this.#parts
    const { position, isCaughtUp } = this.#reader
    if (position >= (end ?? Infinity)) return [progressAt(endOfTime)]
    if (position < (saved.loadUntil ?? 0)) return [progressAt(0)]
    const { watermarkMs, aheadMs, quietMs } = this.#time
    if (!isCaughtUp || end !== undefined) return [progressAt(watermarkMs)]
    return [{ watermarkMs, readMs: endOfTime, aheadMs: Math.max(watermarkMs, aheadMs), quietMs }]
  }

  async take(): Promise<readonly StreamEvent[]> {
    const messages = this.#reader.takeMany(
      Math.min(batchSize, this.#parts.maxBatch(), ...this.#waiting.map(({ maxBatch }) => maxBatch)),
    )
    this.#checkPartition(messages[0] as TopicMessage<unknown>)
    this.#lastMessageMs = this.#parts.world.clock.monotonicMs()
    this.#taken = []
    for (const message of messages) this.#enter(message)
    for (const step of this.#waiting) await step.drain()
    return this.#taken
  }

  /** Advances time in a silent partition. The log must confirm the silence, since an outage looks the same. */
  async upkeep(): Promise<void> {
    const { world, log, of, end } = this.#parts
    const nowMs = world.clock.monotonicMs()
    const silentMs = nowMs - this.#lastMessageMs
    if (end !== undefined || silentMs < this.#time.silenceTimeoutMs) return
    const wallMs = Math.floor(world.clock.wallMs())
    const isDormant = silentMs >= this.#time.silenceTimeoutMs + dormant.afterMs && nowMs < this.#advanceAtMs
    if (isDormant && !this.#parts.isTimeNeeded(wallMs)) return
    this.#advanceAtMs = nowMs + untilTickMs(world.clock, dormant.everyMs)
    const state = await log.state(of).catch(() => undefined)
    if (state?.highWatermark === this.#reader.position) this.#time.silence(silentMs, wallMs)
  }

  checkpoint(): InputCheckpoint {
    const { watermarkMs, wrongSinceMs, futureMs } = this.#time
    const { progressMs } = savedProgress(this.progress)
    const { loadUntil } = this.#parts.saved
    const { position: offset, anchor } = this.#reader
    return {
      offset,
      anchor,
      watermarksMs: [watermarkMs],
      progressMs,
      receivedBytes: [],
      wrongSinceMs,
      futureMs,
      loadUntil,
    }
  }

  committed(): void {}

  stop(): void {
    this.#reader.stop()
  }

  /** Turns a message into an event. Its `clockMs` is its time, the watermark if that is later, or 0 in a preload. */
  #enter(message: TopicMessage<unknown>): void {
    const { settings, saved, lostEvents } = this.#parts
    const { key, data } = message
    const time = this.#time
    let { timeMs } = message
    if (data instanceof Undecoded) {
      const event = { key, data: data.bytes, timeMs, clockMs: timeMs, origin: message }
      return lostEvents.reject(event, data.error, settings.unreadable === 'skip')
    }
    try {
      if (settings.time !== undefined)
        timeMs = checkedTimeMs('the time of an event', settings.time(data, message))
    } catch (error) {
      return lostEvents.reject({ key, data, timeMs, clockMs: timeMs, origin: message }, error)
    }
    const clockMs = message.offset < (saved.loadUntil ?? 0) ? 0 : Math.max(timeMs, time.watermarkMs)
    time.event(timeMs, message.timeMs)
    this.#emit({ key, data, timeMs, clockMs, origin: message })
  }

  #checkPartition({ key, topic, partition }: TopicMessage<unknown>): void {
    const { keyedOver } = this.#parts
    if (keyedOver === undefined || key === undefined) return
    if (partitionOfKey(keyToBytes(key), keyedOver) === partition) return
    const problem = `'${topic}' is not partitioned by the keys of its messages; give keyBy a function`
    throw refusal('invalid-argument', problem)
  }
}
