import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { isSafeMethod } from '../requests/retry-verdict.ts'

/** How many recent reply times are kept. */
const maxSamples = 512
/** Fewer samples say nothing about the 95th percentile. */
const minSamples = 40
/** The percentile is recomputed after this many replies. */
const samplesBetween = 20

/** The delay before a request also goes to a second instance: milliseconds, or the recent 95th percentile. */
export type HedgeAfter = number | 'p95'

/** Decides when a slow request is hedged: sent to a second instance as well. */
export class Hedging {
  #after: HedgeAfter | undefined
  readonly #recentMs: number[] = []
  #count = 0
  #p95Ms: number | undefined

  /** Without `after`, no request is hedged. */
  constructor(after: HedgeAfter | undefined) {
    this.#after = after
  }

  reconfigure(after: HedgeAfter | undefined): void {
    this.#after = after
  }

  /** The hedging delay, or `undefined` if the request is not hedged. Only safe methods without a body are. */
  afterMs({ method, headers, isUpgrade }: ProxyRequest): number | undefined {
    if (this.#after === undefined || isUpgrade || !isSafeMethod(method)) return undefined
    if (headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0)
      return undefined
    return this.#after === 'p95' ? this.#p95Ms : this.#after
  }

  /** Records the time until a reply began. */
  replied(latencyMs: number): void {
    if (this.#after !== 'p95') return
    this.#recentMs[this.#count % maxSamples] = latencyMs
    this.#count++
    if (this.#count < minSamples || this.#count % samplesBetween !== 0) return
    const sorted = this.#recentMs.toSorted((a, b) => a - b)
    this.#p95Ms = Math.max(1, sorted[Math.floor(sorted.length * 0.95)] as number)
  }
}
