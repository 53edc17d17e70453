// The Bloom filter in the footer of each file of stream state. It saves reads of keys that the file lacks.
/** With these settings, about one absent key in five hundred matches. */
const bitsPerKey = 14
const probes = 6

/** FNV-1a. It is part of the file format, and must never change. */
export function hashOfKey(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return mixed(hash)
}

/** The same hash for a key in UTF-8. Returns `undefined` if the key is not ASCII. */
export function hashOfAscii(bytes: Uint8Array, from: number, to: number): number | undefined {
  let hash = 0x811c9dc5 | 0
  for (let i = from; i < to; i++) {
    const byte = bytes[i] as number
    if (byte >= 0x80) return undefined
    hash = Math.imul(hash ^ byte, 0x01000193)
  }
  return mixed(hash)
}

function mixed(given: number): number {
  const hash = Math.imul(given ^ (given >>> 16), 0x85ebca6b)
  return (hash ^ (hash >>> 13)) >>> 0
}

export function emptyFilter(keys: number): Uint8Array {
  return new Uint8Array(8 + Math.ceil((keys * bitsPerKey) / 8))
}

/** Two hashes give all probes (Kirsch and Mitzenmacher, 2006). */
export function addToFilter(filter: Uint8Array, hash: number): void {
  const step = stepOf(hash)
  const bits = 8 * filter.length
  for (let probe = 0, at = hash | 0; probe < probes; probe++, at = (at + step) | 0) {
    const bit = (at >>> 1) % bits
    filter[bit >>> 3] = (filter[bit >>> 3] as number) | (1 << (bit & 7))
  }
}

export function mayBeInFilter(filter: Uint8Array, hash: number): boolean {
  const step = stepOf(hash)
  const bits = 8 * filter.length
  for (let probe = 0, at = hash | 0; probe < probes; probe++, at = (at + step) | 0) {
    const bit = (at >>> 1) % bits
    if (((filter[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return false
  }
  return true
}

function stepOf(hash: number): number {
  return Math.imul((hash >>> 17) | (hash << 15), 0x9e3779b1) | 1
}
