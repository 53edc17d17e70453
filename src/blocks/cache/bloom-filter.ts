import { keyText } from '../../core/base/key-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { textHash } from '../../core/base/text-hash.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'

export interface BloomFilterOptions {
  /** The expected number of distinct keys, from 1 to 100,000,000. Adding more raises the false positive rate. */
  readonly keys: number
  /** The target false positive rate, from 0.000001 to 0.5. Default 0.01, which uses 1.2 bytes per key. */
  readonly falsePositiveRate?: number | undefined
}

/** The header before the bits: the format's version, and the number of bits that a key sets. */
const headBytes = 2
const version = 1
const maxBitsPerKey = 20

/** A compact set of keys with no false negatives and few false positives. Keys cannot be removed. */
export class BloomFilter {
  #bytes: Uint8Array

  constructor(options: BloomFilterOptions) {
    const { keys, falsePositiveRate = 0.01 } = options
    wholeNumber('keys', keys, 1, 100_000_000)
    if (!(falsePositiveRate >= 0.000_001 && falsePositiveRate <= 0.5))
      throw invalidArgument('falsePositiveRate', falsePositiveRate, 'a number from 0.000001 to 0.5')
    const bitsPerKey = -Math.log2(falsePositiveRate)
    this.#bytes = new Uint8Array(headBytes + Math.ceil((keys * bitsPerKey) / Math.LN2 / 8))
    this.#bytes.set([version, Math.round(bitsPerKey)])
  }

  /** Restores a filter from the result of `toBytes`. */
  static fromBytes(bytes: Uint8Array): BloomFilter {
    const [savedVersion, bitsPerKey = 0] = bytes
    const hasValidHead = savedVersion === version && bitsPerKey >= 1 && bitsPerKey <= maxBitsPerKey
    if (!hasValidHead || bytes.length <= headBytes)
      throw invalidArgument('bytes', `${bytes.length} bytes`, 'what `toBytes` of a BloomFilter returned')
    const filter = new BloomFilter({ keys: 1 })
    // Not `slice`, which on a Buffer shares the memory.
    filter.#bytes = new Uint8Array(bytes)
    return filter
  }

  /** Serializes the filter. */
  toBytes(): Uint8Array {
    return this.#bytes.slice()
  }

  /** Adds a key to the filter. */
  add(key: string): void {
    this.#visit(keyText(key), (at, bit) => {
      this.#bytes[at] = (this.#bytes[at] as number) | bit
      return true
    })
  }

  /** Returns false if the key was definitely never added, and true if it probably was. */
  mayHave(key: string): boolean {
    const isSet = (at: number, bit: number): boolean => ((this.#bytes[at] as number) & bit) !== 0
    // Filters saved by older releases hold every non-string key as the empty string, so that counts as a match too.
    return this.#visit(keyText(key), isSet) || (typeof key !== 'string' && this.#visit('', isSet))
  }

  // Visits a key's bits until `visitor` returns false. Two hashes give all of them (Kirsch and Mitzenmacher, "Less
  // Hashing, Same Performance", 2006).
  #visit(key: string, visitor: (at: number, bit: number) => boolean): boolean {
    const bits = (this.#bytes.length - headBytes) * 8
    const step = textHash(key, 1)
    let hash = textHash(key)
    for (let left = this.#bytes[1] as number; left > 0; left--) {
      const place = Math.floor(((hash >>> 0) / 2 ** 32) * bits)
      if (!visitor(headBytes + Math.floor(place / 8), 1 << (place % 8))) return false
      hash = (hash + step) | 0
    }
    return true
  }
}
