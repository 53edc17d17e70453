import type { Figures } from '../../../server/http/live/live-sample.ts'

const keptMs = 5 * 60_000
/** Those who ask more often are given the same. */
const spacingMs = 900

/** The figures of the last five minutes, at most one a second: a page that is opened now shows what was before. */
export class MetricsHistory {
  #kept: readonly Figures[] = []

  /** Oldest first. */
  get kept(): readonly Figures[] {
    return this.#kept
  }

  add(metrics: Figures): void {
    const { atMs } = metrics
    // What a clock that was set back has left in the future is dropped.
    const before = this.#kept.filter((each) => each.atMs <= atMs && each.atMs > atMs - keptMs)
    const last = before.at(-1)
    this.#kept = last !== undefined && atMs - last.atMs < spacingMs ? before : [...before, metrics]
  }
}
