import { refusal } from '../../../../core/contracts/errors.ts'

/** Bounds the memory that uploads, or downloads, hold on a node. */
export class TransferRoom {
  readonly #what: string
  readonly #maxHeldBytes: number
  #leftBytes: number

  /** One transfer holds at most `maxHeldBytes`, however long it is. */
  constructor(what: string, bytes: number, maxHeldBytes: number) {
    this.#what = what
    this.#leftBytes = bytes
    this.#maxHeldBytes = maxHeldBytes
  }

  /** Throws `overloaded`. Call what it returns once, when the transfer has ended. */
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
