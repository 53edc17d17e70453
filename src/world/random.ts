import { randomBytes, randomFillSync } from 'node:crypto'
import { assert } from '../core/base/assert.ts'
import type { Random } from '../core/contracts/world.ts'

/** Up to this many bytes are copied from the block, which is cheaper than a call of the generator. */
const maxIdBytes = 32

/** Random numbers from the operating system's generator, fetched in blocks. */
export class NodeRandom implements Random {
  readonly #block = Buffer.alloc(4096)
  #used = this.#block.length

  float(): number {
    return this.#fiftyThreeBits() / 2 ** 53
  }

  integer(min: number, max: number): number {
    const count = max - min + 1
    assert(Number.isSafeInteger(min) && Number.isSafeInteger(max) && count >= 1, 'not a range of integers', {
      min,
      max,
    })
    assert(count <= 2 ** 53, 'the range is wider than 2^53', { min, max })
    // Numbers past the last whole multiple of `count` would make the low ones more likely.
    const limit = 2 ** 53 - (2 ** 53 % count)
    for (;;) {
      const value = this.#fiftyThreeBits()
      if (value < limit) return min + (value % count)
    }
  }

  bytes(length: number): Uint8Array {
    if (length > maxIdBytes) return randomBytes(length)
    const at = this.#take(length)
    const bytes = Buffer.alloc(length)
    this.#block.copy(bytes, 0, at, at + length)
    this.#forget(at)
    return bytes
  }

  #fiftyThreeBits(): number {
    const at = this.#take(8)
    const high = this.#block.readUInt32LE(at) >>> 11
    const low = this.#block.readUInt32LE(at + 4)
    this.#forget(at)
    return high * 2 ** 32 + low
  }

  /** Reserves bytes in the block, and returns their offset. */
  #take(length: number): number {
    if (this.#used + length > this.#block.length) {
      randomFillSync(this.#block)
      this.#used = 0
    }
    this.#used += length
    return this.#used - length
  }

  /** Erases the bytes that were handed out, since they may have become a secret. */
  #forget(from: number): void {
    this.#block.fill(0, from, this.#used)
  }
}
