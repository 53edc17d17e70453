import { refusal } from '../../../../core/contracts/errors.ts'

/** Bounds the memory that uploads, or downloads, hold on a node. */
export class TransferRoom {
  readonly #what: string
  readonly #maxHeldBytes: number
  #leftBytes: number

  /** `bytes` is the total. One transfer holds at most `maxHeldBytes`, however large it is. */
  constructor(what: string, bytes: number, maxHeldBytes: number) {
    this.#what = what
    this.#leftBytes = bytes
    this.#maxHeldBytes = maxHeldBytes
  }

  /** Reserves memory for a transfer, or throws `overloaded`. Call the returned function once to release it. */
  enter(length: number): () => void {
    const held = Math.min(length, this.#maxHeldBytes)
    if (held > this.#leftBytes)
      throw refusal('overloaded', `too many ${this.#what} are in flight on this node; try again later`)
    this.#leftBytes -= held
    return () => {
      this.#leftBytes += held
    }
  }
}
