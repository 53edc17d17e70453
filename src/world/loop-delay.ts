import { createHistogram, performance } from 'node:perf_hooks'
import type { LoopDelay, LoopDelayMeter } from '../core/contracts/vitals.ts'
import { NodeClock } from './clock.ts'

const microsPerMs = 1_000
/** The sampling intervals of a healthy loop. Samples fall on their multiples, to share wake-ups with heartbeats. */
const intervalsMs = { idle: 250, calm: 50 }
const idleUtilization = 0.05
const calmDelayMs = 20
/** After a longer delay, or on a busier loop, sampling runs at full resolution for `alertMs`. */
const alertDelayMs = 100
const calmUtilization = 0.5
const alertMs = 1_000

/** Measures this thread's event loop delay. It rarely wakes an idle process, and does not keep it alive. */
export class NodeLoopDelayMeter implements LoopDelayMeter {
  readonly #histogram = createHistogram({ figures: 2 })
  readonly #clock = new NodeClock()
  readonly #resolutionMs: number
  readonly #idleMs: () => number
  #timer: NodeJS.Timeout | undefined
  #alertUntilMs = -Infinity

  constructor(resolutionMs = 10, idleMs = (): number => performance.nodeTiming.idleTime) {
    this.#idleMs = idleMs
    this.#resolutionMs = resolutionMs
    this.#arm()
  }

  read(): LoopDelay {
    const histogram = this.#histogram
    if (histogram.count === 0) return { meanMs: 0, p50Ms: 0, p99Ms: 0, maxMs: 0 }
    return {
      meanMs: histogram.mean / microsPerMs,
      p50Ms: histogram.percentile(50) / microsPerMs,
      p99Ms: histogram.percentile(99) / microsPerMs,
      maxMs: histogram.max / microsPerMs,
    }
  }

  reset(): void {
    this.#histogram.reset()
    if (this.#timer === undefined) return
    clearTimeout(this.#timer)
    this.#arm()
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  /** Takes one sample: how late a timer fires. The next comes sooner if the loop was busy or stalled. */
  #arm(intervalMs = intervalsMs.calm): void {
    const startMs = this.#clock.monotonicMs()
    const idleMs = this.#idleMs()
    const untilBeatMs = Math.ceil(intervalMs - (startMs % intervalMs)) + 1
    const waitMs = Math.max(this.#resolutionMs, startMs < this.#alertUntilMs ? 0 : untilBeatMs)
    this.#timer = setTimeout(() => {
      const nowMs = this.#clock.monotonicMs()
      const lateMs = nowMs - startMs - waitMs
      const busyMs = nowMs - startMs - (this.#idleMs() - idleMs)
      const isStall = lateMs > calmDelayMs
      if (lateMs > alertDelayMs || busyMs > Math.max(calmDelayMs, calmUtilization * waitMs))
        this.#alertUntilMs = nowMs + alertMs
      // A stall may have begun before the timer was due. The loop's busy time shows its full length.
      this.#record(isStall ? Math.max(lateMs, busyMs - this.#resolutionMs) : lateMs)
      // Percentiles count one sample for each `resolutionMs`, whatever the interval.
      for (let ms = 2 * this.#resolutionMs; ms <= waitMs; ms += this.#resolutionMs)
        this.#record(isStall ? 0 : lateMs)
      this.#arm(busyMs < idleUtilization * waitMs ? intervalsMs.idle : intervalsMs.calm)
    }, waitMs).unref()
  }

  #record(delayMs: number): void {
    this.#histogram.record(Math.max(1, Math.round(delayMs * microsPerMs)))
  }
}
