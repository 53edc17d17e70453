import type { ByteString } from '../base/bytes.ts'
import { mixBits } from '../base/mix-bits.ts'

/** The filter's size. With the 40,000 keys of a usual layer, about one lookup in thirty is a false positive. */
const words = 2 ** 14

/** A Bloom filter of the keys that a layer has written, so that most reads skip it. Clones share it: it only grows. */
export class ChangedKeys {
  readonly #words = new Int32Array(words)

  add(hash: number): void {
    this.#words[hash & (words - 1)] = this.#wordOf(hash) | bitsOf(hash)
  }

  mayHave(hash: number): boolean {
    return (this.#wordOf(hash) & bitsOf(hash)) === bitsOf(hash)
  }

  #wordOf(hash: number): number {
    return this.#words[hash & (words - 1)] as number
  }
}

/** Two bits of a 32-bit word, chosen by the hash's top ten bits. Its low bits choose the word. */
function bitsOf(hash: number): number {
  return (1 << (hash >>> 27)) | (1 << (hash >>> 22))
}

/** FNV-1a. It is part of the format of the keys on disk. */
export function hashOf(key: ByteString): number {
  let hash = 0x811c9dc5 | 0
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return mixBits(hash) | 0
}
