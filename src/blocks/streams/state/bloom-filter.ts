/** With so many probes, about one absent key in a hundred is said to be there. */
const bitsPerKey = 10
const probes = 6

/** Part of the format of runs: it must never change. */
export function hashOfKey(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  return (hash ^ (hash >>> 13)) >>> 0
}

export function emptyFilter(keys: number): Uint8Array {
  return new Uint8Array(8 + Math.ceil((keys * bitsPerKey) / 8))
}

export function addToFilter(filter: Uint8Array, hash: number): void {
  for (let probe = 0; probe < probes; probe++) {
    const bit = bitOf(filter, hash, probe)
    filter[bit >>> 3] = (filter[bit >>> 3] as number) | (1 << (bit & 7))
  }
}

export function mayBeInFilter(filter: Uint8Array, hash: number): boolean {
  for (let probe = 0; probe < probes; probe++) {
    const bit = bitOf(filter, hash, probe)
    if (((filter[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return false
  }
  return true
}

/** Two hashes give all probes (Kirsch and Mitzenmacher, 2006). */
function bitOf(filter: Uint8Array, hash: number, probe: number): number {
  const step = Math.imul((hash >>> 17) | (hash << 15), 0x9e3779b1) | 1
  return ((hash + Math.imul(probe, step)) >>> 1) % (8 * filter.length)
}
