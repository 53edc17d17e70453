import type { LiveSample } from '../../../server/http/live/live-sample.ts'

const keptMs = 5 * 60_000
/** A sample that comes sooner than this after the last is dropped. */
const spacingMs = 900

/** The last five minutes of metrics, at most one sample a second, so that a newly opened console has a history. */
export class MetricsHistory {
  #kept: readonly LiveSample[] = []

  /** Oldest first. */
  get kept(): readonly LiveSample[] {
    return this.#kept
  }

  add(metrics: LiveSample): void {
    const { atMs } = metrics
    // Also drops samples from the future, which remain after the clock was set back.
    const before = this.#kept.filter((each) => each.atMs <= atMs && each.atMs > atMs - keptMs)
    const last = before.at(-1)
    this.#kept = last !== undefined && atMs - last.atMs < spacingMs ? before : [...before, metrics]
  }
}
