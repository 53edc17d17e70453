/**
 * How much this member may trust its own probes (Lifeguard, section IV.A), from 0 (healthy) to `maxScore`. The score
 * rises with the symptoms of being slow: failed probes, silent helpers, being suspected. Each successful probe lowers
 * it.
 */
export class LocalHealth {
  readonly #maxScore: number
  #score = 0

  /** With a `maxScore` of 0, the score never changes. */
  constructor(maxScore: number) {
    this.#maxScore = maxScore
  }

  get score(): number {
    return this.#score
  }

  /** The factor by which the probe interval and timeout are stretched. */
  get multiplier(): number {
    return this.#score + 1
  }

  change(by: number): void {
    this.#score = Math.min(this.#maxScore, Math.max(0, this.#score + by))
  }
}
