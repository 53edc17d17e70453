import type { InputCheckpoint } from '../jobs/job-records.ts'
import type { SourceSettings } from '../stream-options.ts'

/** An event that is further ahead of its message than this, and than `maxAhead`, has a wrong time. */
const plausibleAheadMs = 3_600_000
/** When all events have had wrong times for so long, the watermark follows the times of the messages. */
const allWrongMs = 60_000
/** For a topic to show a message that was published to it. */
const settleMs = 1_000
const silentMs = 2_000

/** Event time in one partition of a user's topic. With times of their own, its events alone move the watermark, so the same events are late in every run. */
export class SourceTime {
  watermarkMs: number
  /** See `Progress`. */
  aheadMs = 0
  quietMs = 0
  /** When the first message was stored of those with wrong times that came last. */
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

  /** After so long without a message, `silence` has something to do. */
  get patienceMs(): number {
    const { idleMs = Number.POSITIVE_INFINITY } = this.#settings
    return this.futureMs === undefined ? idleMs : Math.min(idleMs, silentMs)
  }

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

  /** The log has confirmed, after `wallMs`, that all is read. */
  silence(forMs: number, wallMs: number): void {
    const { idleMs, maxDelayMs, time } = this.#settings
    this.aheadMs = Math.max(0, (this.futureMs ?? 0) - maxDelayMs)
    if (idleMs === undefined || forMs < idleMs) return
    const clockMs = wallMs - idleMs - maxDelayMs
    // Later messages are stored later, but their own times may be any.
    if (time === undefined) this.watermarkMs = Math.max(this.watermarkMs, clockMs)
    else {
      this.aheadMs = Math.max(this.aheadMs, clockMs)
      this.quietMs = Math.max(1, wallMs - Math.min(idleMs, settleMs))
    }
  }
}
