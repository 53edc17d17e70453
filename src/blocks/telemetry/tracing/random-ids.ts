import type { Random } from '../../../core/contracts/world.ts'

const poolBytes = 4_096

/** Generates hexadecimal ids for traces and spans. It draws random bytes in bulk, since each draw is costly. */
export class RandomIds {
  readonly #random: Pick<Random, 'bytes'>
  #pool = Buffer.alloc(0)
  #used = 0

  constructor(random: Pick<Random, 'bytes'>) {
    this.#random = random
  }

  next(bytes: number): string {
    const from = this.#take(bytes)
    return this.#pool.toString('hex', from, from + bytes)
  }

  /** 32 random bits. */
  number(): number {
    const from = this.#take(4)
    return this.#pool.readUInt32BE(from)
  }

  #take(bytes: number): number {
    if (this.#used + bytes > this.#pool.length) {
      this.#pool = Buffer.from(this.#random.bytes(poolBytes))
      this.#used = 0
    }
    this.#used += bytes
    return this.#used - bytes
  }
}
