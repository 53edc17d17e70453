import type { Random } from '../../core/contracts/world.ts'

/** Bytes are fetched in bulk, so that one system call serves many IDs. */
const poolBytes = 8_192

/** Hands out random bits, 16 at a time. It erases what it has handed out, since an ID may be used as a secret. */
export class RandomPool {
  readonly #random: Random
  #words = new Uint16Array(0)
  #used = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** A uniform random number from 0 to 65,535. */
  word(): number {
    if (this.#used === this.#words.length) this.#refill()
    const at = this.#used++
    const word = this.#words[at] as number
    this.#words[at] = 0
    return word
  }

  #refill(): void {
    // The bytes are copied, because a `Uint16Array` needs an even offset.
    this.#words = new Uint16Array(Uint8Array.from(this.#random.bytes(poolBytes)).buffer)
    this.#used = 0
  }
}
