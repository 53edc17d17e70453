import { assert } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'

/**
 * A seeded random number generator (sfc32, from PractRand). Give each component its own
 * {@link SeededRandom.fork}, so that its use of randomness does not affect the others.
 */
export class SeededRandom implements Random {
  readonly #key: string
  #a: number
  #b: number
  #c: number
  #counter = 1

  /** Creates a generator. The same key always gives the same sequence. */
  constructor(key: string | number) {
    this.#key = String(key)
    this.#a = hashText(this.#key, 0x9e3779b9)
    this.#b = hashText(this.#key, 0x85ebca6b)
    this.#c = hashText(this.#key, 0xc2b2ae35)
    // The first outputs of sfc32 are still similar for similar seeds.
    for (let round = 0; round < 12; round++) this.#next()
  }

  /** Returns an independent generator that depends only on this generator's seed and `name`. */
  fork(name: string): SeededRandom {
    return new SeededRandom(`${this.#key}/${name}`)
  }

  /** Returns a uniformly random number in [0, 1). */
  float(): number {
    return this.#next() / 0x1_0000_0000
  }

  /** Returns a uniformly random integer from `min` to `max`, inclusive. */
  integer(min: number, max: number): number {
    assert(Number.isSafeInteger(min) && Number.isSafeInteger(max) && min <= max, 'no integer in range', {
      min,
      max,
    })
    // Joins 27 and 26 random bits into the 53 that a double holds.
    const fraction = ((this.#next() >>> 5) * 0x400_0000 + (this.#next() >>> 6)) / 0x20_0000_0000_0000
    return min + Math.floor(fraction * (max - min + 1))
  }

  /** Returns `length` random bytes. */
  bytes(length: number): Uint8Array {
    const bytes = new Uint8Array(length)
    for (let i = 0; i < length; i++) bytes[i] = this.#next() & 0xff
    return bytes
  }

  /** Returns true with the given probability. A probability of 0 or 1 consumes no randomness. */
  chance(probability: number): boolean {
    return probability > 0 && (probability >= 1 || this.float() < probability)
  }

  /** Returns a uniformly random number in [min, max). */
  between(min: number, max: number): number {
    return min + this.float() * (max - min)
  }

  /** Returns an exponentially distributed number, capped at 20 times the mean. */
  exponential(mean: number): number {
    return mean <= 0 ? 0 : Math.min(-Math.log(1 - this.float()), 20) * mean
  }

  /** Returns a random element of a non-empty array. */
  pick<T>(values: readonly T[]): T {
    assert(values.length > 0, 'nothing to pick from')
    return values[this.integer(0, values.length - 1)] as T
  }

  /** A new array with the same elements in a uniformly random order (Fisher and Yates). */
  shuffle<T>(values: readonly T[]): T[] {
    const shuffled = [...values]
    for (let last = shuffled.length - 1; last > 0; last--) {
      const other = this.integer(0, last)
      const moved = shuffled[last] as T
      shuffled[last] = shuffled[other] as T
      shuffled[other] = moved
    }
    return shuffled
  }

  #next(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0
    return sum >>> 0
  }
}

/** FNV-1a over the UTF-16 units, finished with the avalanche of MurmurHash3. */
function hashText(text: string, salt: number): number {
  let hash = 0x811c9dc5 ^ salt
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) | 0
}
