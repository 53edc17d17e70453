/** The initial and maximum delay between attempts, in milliseconds. */
export interface BackoffRange {
  readonly minMs: number
  readonly maxMs: number
}

/** Pauses that double with each failure. Up to half of a pause is random, so that many callers do not return at once. */
export class Backoff {
  readonly #range: BackoffRange
  readonly #random: { float(): number }
  #failures = 0

  constructor(random: { float(): number }, range: BackoffRange) {
    this.#random = random
    this.#range = range
  }

  /** The pause after one more failure. */
  nextMs(): number {
    return backoffMs(this.#random, this.#range, this.#failures++)
  }

  /** An attempt succeeded. */
  reset(): void {
    this.#failures = 0
  }
}

/** The pause after `failures` earlier failures in a row: 0 for the first one. */
export function backoffMs(random: { float(): number }, range: BackoffRange, failures: number): number {
  return doubledMs(range, failures) * (0.5 + random.float() / 2)
}

/** The first pause, doubled so many times, and no longer than the longest. */
export function doubledMs({ minMs, maxMs }: BackoffRange, times: number): number {
  return Math.min(maxMs, minMs * 2 ** Math.min(times, 30))
}
