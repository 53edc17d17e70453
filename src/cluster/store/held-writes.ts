import { type AlthingError, refusal } from '../../core/contracts/errors.ts'

const maxHeld = 50_000
const maxHeldBytes = 64 * 1024 * 1024

/** Backpressure for a store on disk: commands wait here, in order, while its flush has fallen behind. */
export class HeldWrites {
  #held: (() => void)[] = []
  #bytes = 0

  get isEmpty(): boolean {
    return this.#held.length === 0
  }

  /** Queues `go`. If too many commands wait, it returns the error with which to refuse this one instead. */
  hold(bytes: number, go: () => void): AlthingError | undefined {
    if (this.#held.length >= maxHeld || this.#bytes >= maxHeldBytes)
      return refusal('overloaded', 'writes are arriving faster than the disk can store them; retry later')
    this.#held.push(go)
    this.#bytes += bytes
    return undefined
  }

  release(): void {
    const held = this.#held
    this.#held = []
    this.#bytes = 0
    for (const go of held) go()
  }
}
