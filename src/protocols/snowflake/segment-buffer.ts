/** The IDs `first <= id < end`, claimed for one process. */
export interface Segment {
  readonly first: bigint
  readonly end: bigint
}

export interface SegmentSteps {
  readonly min: number
  readonly max: number
}

/** A segment that lasts less than this was too small. One that lasts more than {@link longMs} was too large. */
export const shortMs = 15 * 60_000
export const longMs = 30 * 60_000

/** The next segment is fetched once this share of the current one is used, as in Leaf. */
const prefetchShare = 0.1

/**
 * Hands out IDs from a claimed range, with a second range prefetched (Meituan-Dianping Leaf, segment mode, 2017). The
 * next range doubles if the last one lasted under 15 minutes, and halves if it lasted over 30, within bounds.
 */
export class SegmentBuffer {
  readonly #steps: SegmentSteps
  #step: number
  #next = 0n
  #left = 0
  #prefetchAt = 0
  #spare: Segment | undefined
  #fetchedMs: number | undefined

  constructor(steps: SegmentSteps) {
    this.#steps = steps
    this.#step = steps.min
  }

  /** The size of the next segment to fetch. */
  get step(): number {
    return this.#step
  }

  /** The number of IDs available without another fetch. */
  get left(): number {
    return this.#left + (this.#spare === undefined ? 0 : Number(this.#spare.end - this.#spare.first))
  }

  /** Whether a segment should be fetched now. */
  get wantsMore(): boolean {
    return this.#spare === undefined && this.#left <= this.#prefetchAt
  }

  /** Returns the next ID, or `undefined` if both segments are used up. */
  next(): bigint | undefined {
    if (this.#left === 0 && !this.#switchToSpare()) return undefined
    this.#left--
    const id = this.#next
    this.#next = id + 1n
    return id
  }

  /** Adds a fetched segment at monotonic time `nowMs`. Call it only while there is no spare one. */
  add(segment: Segment, nowMs: number): void {
    if (this.#fetchedMs !== undefined) {
      const lastedMs = nowMs - this.#fetchedMs
      if (lastedMs < shortMs) this.#step = Math.min(this.#step * 2, this.#steps.max)
      else if (lastedMs > longMs) this.#step = Math.max(Math.floor(this.#step / 2), this.#steps.min)
    }
    this.#fetchedMs = nowMs
    this.#spare = segment
    if (this.#left === 0) this.#switchToSpare()
  }

  #switchToSpare(): boolean {
    const segment = this.#spare
    if (segment === undefined) return false
    this.#spare = undefined
    this.#next = segment.first
    this.#left = Number(segment.end - segment.first)
    this.#prefetchAt = Math.floor(this.#left * (1 - prefetchShare))
    return true
  }
}
