import { AlthingError } from '../../../core/contracts/errors.ts'

/** Counts the event streams that are open, and refuses more than `max`. */
export class StreamSlots {
  readonly #max: number
  #open = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Takes a slot, or throws `overloaded`. Returns an idempotent function that frees it. */
  take(): () => void {
    if (this.#open >= this.#max)
      throw new AlthingError(
        'overloaded',
        `the limit of ${this.#max} open event streams on this node is reached; retry later`,
      )
    this.#open += 1
    let isTaken = true
    return () => {
      if (isTaken) this.#open -= 1
      isTaken = false
    }
  }
}
