import { randomBytes, randomFillSync } from 'node:crypto'
import { assert } from '../core/base/assert.ts'
import type { Random } from '../core/contracts/world.ts'

/** A call of the generator costs more than copying this much from a block. */
const maxIdBytes = 32

/** Numbers from the operating system's generator, fetched in blocks. */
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

  /** Returns where these bytes are in the block. */
  #take(length: number): number {
    if (this.#used + length > this.#block.length) {
      randomFillSync(this.#block)
      this.#used = 0
    }
    return (this.#used += length) - length
  }

  /** What was handed out is not kept: it may have become a secret. */
  #forget(from: number): void {
    this.#block.fill(0, from, this.#used)
  }
}
