import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { isSafeMethod } from '../requests/retry-verdict.ts'

/** Replies whose times are remembered. */
const maxSamples = 512
/** Fewer tell nothing about the slowest twentieth. */
const minSamples = 40
/** Replies between two looks at all of them. */
const samplesBetween = 20

/** After how long a wait a request is sent to a second instance as well: milliseconds, or the time within which 95 % of the last replies began. */
export type HedgeAfter = number | 'p95'

/** Knows how long a reply usually takes. Pure. */
export class Hedging {
  #after: HedgeAfter | undefined
  readonly #recentMs: number[] = []
  #count = 0
  #p95Ms: number | undefined

  /** `undefined`: never. */
  constructor(after: HedgeAfter | undefined) {
    this.#after = after
  }

  reconfigure(after: HedgeAfter | undefined): void {
    this.#after = after
  }

  /** `undefined`: this request waits for its one instance. Only one that asks for no change, and has no body, is sent twice. */
  afterMs({ method, headers, isUpgrade }: ProxyRequest): number | undefined {
    if (this.#after === undefined || isUpgrade || !isSafeMethod(method)) return undefined
    if (headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0)
      return undefined
    return this.#after === 'p95' ? this.#p95Ms : this.#after
  }

  /** A reply began after so long. */
  replied(latencyMs: number): void {
    if (this.#after !== 'p95') return
    this.#recentMs[this.#count++ % maxSamples] = latencyMs
    if (this.#count < minSamples || this.#count % samplesBetween !== 0) return
    const sorted = this.#recentMs.toSorted((a, b) => a - b)
    this.#p95Ms = Math.max(1, sorted[Math.floor(sorted.length * 0.95)] as number)
  }
}
