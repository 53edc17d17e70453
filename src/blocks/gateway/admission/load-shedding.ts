import type { KeyHash } from '../../../protocols/ring/key-hash.ts'

/** Request priorities, in the order in which they are shed under load. */
export const priorities = ['low', 'normal', 'high', 'critical'] as const
export type Priority = (typeof priorities)[number]

/**
 * How much of a bound on requests under way each priority may fill. Requests that end make room for as many new ones, so the number under way stays at the bound instead of swinging around
 * it.
 */
export const roomOf: Readonly<Record<Priority, number>> = { low: 0.8, normal: 1, high: 1.1, critical: 1.2 }

/** Refused by latency: none up to `from` times the target, all from `to` times on, and in between a share that grows evenly. */
const refusedByLatency: Readonly<Record<Priority, { readonly from: number; readonly to: number }>> = {
  low: { from: 1, to: 2 },
  normal: { from: 2, to: 4 },
  high: { from: 4, to: 8 },
  critical: { from: Number.POSITIVE_INFINITY, to: Number.POSITIVE_INFINITY },
}

const memoryMs = 1_000
const latencyMemoryMs = 200
/** The clients that are refused change so often. */
const turnMs = 60_000

/**
 * Refuses requests by priority as replies grow slower than a target. The delay is taken from the requests that wait and the replies per second (Little's law), which shows at once that a
 * queue gets shorter; the time that replies took tells it late, and by itself would make the share swing. Pure: time is given.
 */
export class LoadShedding {
  readonly #hash: KeyHash
  #waiting = 0
  /** Replies, each of which counts for less as time passes. */
  #replies = 0
  /** The mean of the last replies, and how many they are. */
  #latencyMs = 0
  #recent = 0
  #atMs = 0

  constructor(hash: KeyHash) {
    this.#hash = hash
  }

  /** A request was sent to an instance. */
  sent(): void {
    this.#waiting += 1
  }

  /** Its reply began, or will not come: then without `latencyMs`. */
  settled(latencyMs: number | undefined, nowMs: number): void {
    this.#waiting -= 1
    if (latencyMs === undefined) return
    const elapsedMs = Math.max(0, nowMs - this.#atMs)
    this.#atMs = nowMs
    this.#replies = this.#replies * Math.exp(-elapsedMs / memoryMs) + 1
    const recent = this.#recent * Math.exp(-elapsedMs / latencyMemoryMs)
    this.#recent = recent + 1
    this.#latencyMs += (latencyMs - this.#latencyMs) / this.#recent
  }

  /** How long a request that is sent now should wait for its reply. */
  delayMs(nowMs: number): number {
    const replies = this.#replies * Math.exp(-Math.max(0, nowMs - this.#atMs) / memoryMs)
    return Math.min(this.#latencyMs, (this.#waiting * memoryMs) / Math.max(replies, 1e-9))
  }

  /** True for the same share of clients at each moment, and for the same clients for a minute: so the others can finish what they began. */
  refuses(priority: Priority, clientKey: string, targetMs: number, nowMs: number): boolean {
    const { from, to } = refusedByLatency[priority]
    const excess = this.delayMs(nowMs) / targetMs - from
    if (!(excess > 0)) return false
    const place = this.#hash(`${Math.floor(nowMs / turnMs)} ${clientKey}`) / 2 ** 32
    return place < excess / (to - from)
  }
}
