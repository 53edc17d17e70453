import { every } from '../../core/contracts/every.ts'
import type { LoopDelay, LoopDelayMeter } from '../../core/contracts/vitals.ts'
import type { Timer, Timers } from '../../core/contracts/world.ts'
import type { NodeVitals } from '../../cluster/node/node-status.ts'
import { usualWaitMs } from '../metrics/disk-wait.ts'
import { RecentQuantile } from '../metrics/recent-quantile.ts'
import type { CertificateVitals } from './certificate-ends.ts'

/** An event-loop stall stays visible for one to two of these periods. */
const loopPeriodMs = 10_000
/** The period for disk syncs is longer, since they are rarer. */
const syncPeriodMs = 60_000
/** Above this processor load, the writing thread waits for a core, which looks like a slow disk. */
const saturatedShare = 0.8
/** A wait this long counts as the disk's, even on a saturated machine. */
const surelySlowMs = 100

/** Measures the recent health of a node's process: event-loop delay, disk latency and certificate expiry. */
export class Vitals {
  readonly #timers: readonly Timer[]
  readonly #meter: LoopDelayMeter
  readonly #certificates: () => CertificateVitals
  #syncSeconds = new RecentQuantile()
  #lastSyncSeconds: RecentQuantile | undefined
  #waitsMs = new RecentQuantile()
  /** The p99 of the last three full periods, newest first. A burst raises at most two, and slow hardware all. */
  #diskP99sMs = [0, 0, 0]
  #loopP99sMs = [0, 0, 0]
  /** The disk waits of the current second. */
  #newWaitsMs: number[] = []
  #lastPeriod: LoopDelay | undefined

  constructor(
    timers: Pick<Timers, 'after'>,
    meter: LoopDelayMeter,
    certificates: () => CertificateVitals,
    busyShare: () => number,
  ) {
    this.#meter = meter
    this.#certificates = certificates
    this.#timers = [
      every(timers, loopPeriodMs, () => this.#endLoopPeriod()),
      every(timers, syncPeriodMs, () => this.#endSyncPeriod()),
      every(timers, 1_000, () => this.#endSecond(busyShare)),
    ]
  }

  /** Records a disk sync. `waitMs` is the part of its time that was spent waiting for the disk, if that was sampled. */
  synced(seconds: number, waitMs: number | undefined): void {
    if (waitMs !== undefined) this.#newWaitsMs.push(waitMs)
    this.#syncSeconds.add(seconds)
  }

  /** Discards the delays so far. Loading code and data blocks the event loop, but says nothing about the node. */
  started(): void {
    this.#meter.reset()
    this.#lastPeriod = undefined
  }

  /** The event-loop delay over the last 10 to 20 seconds. */
  loopDelay(): LoopDelay {
    const now = this.#meter.read()
    const last = this.#lastPeriod
    if (last === undefined) return now
    return { ...last, p99Ms: Math.max(last.p99Ms, now.p99Ms), maxMs: Math.max(last.maxMs, now.maxMs) }
  }

  read(): NodeVitals {
    const p50 = this.#syncQuantile(0.5)
    const p99 = this.#syncQuantile(0.99)
    return {
      loopDelay: this.loopDelay(),
      diskSyncP50Ms: p50 === undefined ? undefined : p50 * 1_000,
      diskSyncP99Ms: p99 === undefined ? undefined : p99 * 1_000,
      diskWaitP99Ms: Math.max(this.#diskP99sMs[0] ?? 0, usualWaitMs(this.#waitsMs)),
      sustainedP99Ms: { disk: Math.min(...this.#diskP99sMs), loop: Math.min(...this.#loopP99sMs) },
      ...this.#certificates(),
    }
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel()
    this.#meter.close()
  }

  /** A quantile of the sync times: the worse of this period and the last. */
  #syncQuantile(q: number): number | undefined {
    const last = this.#lastSyncSeconds?.at(q)
    const now = this.#syncSeconds.at(q)
    return last === undefined || now === undefined ? (now ?? last) : Math.max(last, now)
  }

  /**
   * Counts this second's disk waits. On a saturated machine, short ones count as 0, since the processor explains
   * them.
   */
  #endSecond(busyShare: () => number): void {
    if (this.#newWaitsMs.length === 0) return
    const isSaturated = busyShare() > saturatedShare
    for (const waitMs of this.#newWaitsMs.splice(0))
      this.#waitsMs.add(isSaturated && waitMs < surelySlowMs ? 0 : waitMs)
  }

  #endSyncPeriod(): void {
    this.#lastSyncSeconds = this.#syncSeconds
    this.#syncSeconds = new RecentQuantile()
    this.#diskP99sMs = [usualWaitMs(this.#waitsMs), ...this.#diskP99sMs.slice(0, -1)]
    this.#waitsMs = new RecentQuantile()
  }

  #endLoopPeriod(): void {
    this.#lastPeriod = this.#meter.read()
    this.#loopP99sMs = [this.#lastPeriod.p99Ms, ...this.#loopP99sMs.slice(0, -1)]
    this.#meter.reset()
  }
}
