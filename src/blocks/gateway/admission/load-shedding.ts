import type { KeyHash } from '../../../protocols/ring/key-hash.ts'

/** Request priorities, in the order in which they are shed under load. */
export const priorities = ['low', 'normal', 'high', 'critical'] as const
export type Priority = (typeof priorities)[number]

/**
 * The share of a limit on requests in flight that each priority may fill. Each request that ends admits one more, so
 * the load stays at the limit instead of oscillating around it.
 */
export const roomOf: Readonly<Record<Priority, number>> = { low: 0.8, normal: 1, high: 1.1, critical: 1.2 }

/** The share that is shed rises linearly from none at `from` times the latency target to all at `to` times. */
const refusedByLatency: Readonly<Record<Priority, { readonly from: number; readonly to: number }>> = {
  low: { from: 1, to: 2 },
  normal: { from: 2, to: 4 },
  high: { from: 4, to: 8 },
  critical: { from: Number.POSITIVE_INFINITY, to: Number.POSITIVE_INFINITY },
}

const replyDecayMs = 1_000
const latencyDecayMs = 200
/** How often the set of clients that are shed changes. */
const rotationMs = 60_000

/**
 * Sheds requests by priority as replies get slower than a target. It estimates the delay from the waiting requests
 * and the reply rate (Little's law), which shows a shrinking queue at once. Measured latency alone lags, and would
 * make the shed share oscillate. The caller passes the time.
 */
export class LoadShedding {
  readonly #hash: KeyHash
  #waiting = 0
  /** An exponentially decaying count of replies. */
  #replies = 0
  /** The mean latency of recent replies. `#recent` is their decaying count, which weighs each new one. */
  #latencyMs = 0
  #recent = 0
  #atMs = 0

  constructor(hash: KeyHash) {
    this.#hash = hash
  }

  /** Call this when a request is sent to an instance. */
  sent(): void {
    this.#waiting += 1
  }

  /** Call this when its reply begins, or without `latencyMs` if none will come. */
  settled(latencyMs: number | undefined, nowMs: number): void {
    this.#waiting -= 1
    if (latencyMs === undefined) return
    const elapsedMs = Math.max(0, nowMs - this.#atMs)
    this.#atMs = nowMs
    this.#replies = this.#replies * Math.exp(-elapsedMs / replyDecayMs) + 1
    const recent = this.#recent * Math.exp(-elapsedMs / latencyDecayMs)
    this.#recent = recent + 1
    this.#latencyMs += (latencyMs - this.#latencyMs) / this.#recent
  }

  /** The expected wait for the reply to a request that is sent now. */
  delayMs(nowMs: number): number {
    const replies = this.#replies * Math.exp(-Math.max(0, nowMs - this.#atMs) / replyDecayMs)
    return Math.min(this.#latencyMs, (this.#waiting * replyDecayMs) / Math.max(replies, 1e-9))
  }

  /** Whether to shed this request. The same clients are shed for a minute, so that the others can finish their work. */
  refuses(priority: Priority, clientKey: string, targetMs: number, nowMs: number): boolean {
    const { from, to } = refusedByLatency[priority]
    const excess = this.delayMs(nowMs) / targetMs - from
    if (!(excess > 0)) return false
    // Each client has a position from 0 to 1. Those below the share to shed are refused.
    const position = this.#hash(`${Math.floor(nowMs / rotationMs)} ${clientKey}`) / 2 ** 32
    return position < excess / (to - from)
  }
}
