import { isAlthingError } from '../../core/contracts/errors.ts'
import { InvariantViolation } from '../invariants/violation.ts'

/** Tracks the bounds of a sum that clients add to: what was acknowledged, and what has an unknown outcome. */
export class Tally {
  /** The number of additions that were acknowledged, and that failed with an unknown outcome. */
  sureCount = 0
  unknownCount = 0
  #acknowledged = 0n
  #unknown = 0n

  /** `call` adds `delta`, unless it returns false or rejects with the outcome `none`. */
  async add(delta: bigint, call: () => Promise<unknown>): Promise<void> {
    // The addition is unknown until the call ends, and for ever if the process dies meanwhile.
    this.#unknown += delta
    try {
      const isMade = (await call()) !== false
      this.#unknown -= delta
      if (!isMade) return
      this.#acknowledged += delta
      this.sureCount++
    } catch (error) {
      if (isAlthingError(error) && error.outcome === 'none') this.#unknown -= delta
      else this.unknownCount++
      throw error
    }
  }

  /** Checks that the sum has every acknowledged addition, and none that certainly failed. */
  judge(name: string, sum: bigint): InvariantViolation | undefined {
    if (sum >= this.#acknowledged && sum <= this.#acknowledged + this.#unknown) return undefined
    const what = `${this.#acknowledged} additions were acknowledged and ${this.#unknown} had an unknown outcome, but the ${name} reads ${sum}`
    return new InvariantViolation('counted-once', what)
  }
}
