/** The initial and maximum delay between attempts, in milliseconds. */
export interface BackoffRange {
  readonly minMs: number
  readonly maxMs: number
}

/** Exponential backoff with jitter. Up to half of each pause is random, so that callers do not retry together. */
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

  /** Call this after a success. */
  reset(): void {
    this.#failures = 0
  }
}

/** Returns the pause after a failure. `failures` counts the earlier ones in a row, so it starts at 0. */
export function backoffMs(random: { float(): number }, range: BackoffRange, failures: number): number {
  return doubledMs(range, failures) * (0.5 + random.float() / 2)
}

/** Returns `minMs` doubled `times` times, up to `maxMs`. */
export function doubledMs({ minMs, maxMs }: BackoffRange, times: number): number {
  return Math.min(maxMs, minMs * 2 ** Math.min(times, 30))
}
