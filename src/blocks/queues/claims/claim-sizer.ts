import type { Clock } from '../../../core/contracts/world.ts'

/** A job that was claimed in advance goes back to the queue if it has not started within this time. */
export const maxBufferedMs = 100
/**
 * The sizer plans for up to half of that time, so jobs go back only if the handlers have really slowed down. Once jobs
 * have gone back, it plans less, and regains `perBusyMs` as it works: a short sample misses a busy machine's stalls.
 */
const planned = { minMs: maxBufferedMs / 8, maxMs: maxBufferedMs / 2, perBusyMs: 0.02 }
const maxPrefetch = 1_000
/** A few quick jobs prove little. With these bounds, a wrong guess returns at most `maxGrowth` jobs per job run. */
const minJobs = 20
const maxGrowth = 16
/** When the sample reaches either size, it is halved, so that recent jobs count more. */
const maxSample = { jobs: 2_000, busyMs: 1_000 }

/** Chooses a worker's prefetch by how fast its handlers finish jobs. Time spent waiting for jobs does not count. */
export class ClaimSizer {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #jobs = 0
  #busyMs = 0
  #plannedMs = planned.maxMs
  #countedAtMs = 0
  #finishedAtMs = -Infinity

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Call this when jobs arrive while the worker has none. */
  becameBusy(): void {
    this.#countedAtMs = this.#clock.monotonicMs()
  }

  finished(): void {
    const nowMs = this.#clock.monotonicMs()
    const busyMs = nowMs - this.#countedAtMs
    this.#jobs += 1
    this.#busyMs += busyMs
    this.#plannedMs = Math.min(planned.maxMs, this.#plannedMs + busyMs * planned.perBusyMs)
    this.#countedAtMs = nowMs
    this.#finishedAtMs = nowMs
    if (this.#jobs < maxSample.jobs && this.#busyMs < maxSample.busyMs) return
    this.#jobs /= 2
    this.#busyMs /= 2
  }

  reset(): void {
    this.#jobs = 0
    this.#busyMs = 0
    this.#plannedMs = planned.minMs
  }

  /** Returns how many jobs to prefetch: none unless a job has just finished, since the next ones may be slow. */
  prefetch(concurrency: number): number {
    if (this.#jobs < minJobs || this.#clock.monotonicMs() - this.#finishedAtMs > maxBufferedMs) return 0
    // At the sampled speed, this many jobs start within the planned time.
    const startable = Math.floor(this.#jobs * Math.min(maxGrowth, this.#plannedMs / this.#busyMs))
    return Math.max(0, Math.min(maxPrefetch, startable - concurrency))
  }
}
