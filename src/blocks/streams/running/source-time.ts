import type { InputCheckpoint } from '../jobs/job-records.ts'
import type { SourceSettings } from '../stream-options.ts'

/** An event time that is further ahead of its message's storage time than this, and than `maxAhead`, is wrong. */
const plausibleAheadMs = 3_600_000
/** Once all events have had wrong times for this long, the watermark follows the messages' storage times. */
const allWrongMs = 60_000
/** How long a topic may take to show a message that was published to it. */
const settleMs = 1_000
const silentMs = 2_000

// The watermark of one partition of a stream job's source. If events have times of their own, only they move it, so
// the same events are late in every run.
export class SourceTime {
  watermarkMs: number
  /** During a silence: the time up to which windows may fire early, and when the partition was last found empty. */
  aheadMs = 0
  quietMs = 0
  /** When the current run of messages with wrong times began, by storage time. */
  wrongSinceMs: number | undefined
  /** The time of the last event, if the watermark has not followed it because it was in the future. */
  futureMs: number | undefined
  readonly #settings: SourceSettings

  constructor(settings: SourceSettings, saved: InputCheckpoint) {
    this.#settings = settings
    this.watermarkMs = saved.watermarksMs[0] ?? 0
    this.wrongSinceMs = saved.wrongSinceMs
    this.futureMs = saved.futureMs
  }

  /** After this long without a message, `silence` has something to do. */
  get silenceTimeoutMs(): number {
    const { idleMs = Infinity } = this.#settings
    return this.futureMs === undefined ? idleMs : Math.min(idleMs, silentMs)
  }

  /** Notes an event, and moves the watermark. Its time is trusted up to `maxAheadMs` after its message was stored. */
  event(timeMs: number, storedMs: number): void {
    const { maxAheadMs, maxDelayMs } = this.#settings
    const trustedMs = Math.min(timeMs, storedMs + maxAheadMs)
    const isWrong = timeMs > storedMs + Math.max(plausibleAheadMs, maxAheadMs)
    this.aheadMs = 0
    this.quietMs = 0
    this.wrongSinceMs = isWrong ? (this.wrongSinceMs ?? storedMs) : undefined
    this.futureMs = !isWrong && timeMs > trustedMs ? timeMs : undefined
    if (this.wrongSinceMs === undefined || storedMs - this.wrongSinceMs >= allWrongMs)
      this.watermarkMs = Math.max(this.watermarkMs, trustedMs - maxDelayMs)
  }

  /** Advances time after `forMs` without a message. The log must have confirmed, after `wallMs`, that all is read. */
  silence(forMs: number, wallMs: number): void {
    const { idleMs, maxDelayMs, time } = this.#settings
    this.aheadMs = Math.max(0, (this.futureMs ?? 0) - maxDelayMs)
    if (idleMs === undefined || forMs < idleMs) return
    const clockMs = wallMs - idleMs - maxDelayMs
    // Later messages get later storage times, but their own event times could be anything.
    if (time === undefined) this.watermarkMs = Math.max(this.watermarkMs, clockMs)
    else {
      this.aheadMs = Math.max(this.aheadMs, clockMs)
      this.quietMs = Math.max(1, wallMs - Math.min(idleMs, settleMs))
    }
  }
}
