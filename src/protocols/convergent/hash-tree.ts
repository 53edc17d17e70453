import { hash } from 'node:crypto'

/** The number of top-level nodes, and of leaves below each. */
export const fanOut = 64
const leafCount = fanOut * fanOut

/** The leaf that a key belongs to. */
export function leafOf(key: string): number {
  return hash('sha1', key, 'buffer').readUInt16BE(0) % leafCount
}

export function hash64(text: string): bigint {
  return hash('sha1', text, 'buffer').readBigUInt64BE(0)
}

/**
 * A Merkle tree (Merkle, 1987) over a set of hashes, with two levels of 64. Each node is the XOR of the hashes below
 * it. So a change updates two nodes, and two replicas find their differences in two exchanges.
 */
export class HashTree {
  readonly #leaves = new BigUint64Array(leafCount)
  readonly #tops = new BigUint64Array(fanOut)

  /** Adds a hash, or removes it if it was added before. */
  toggle(leaf: number, hash: bigint): void {
    const top = Math.floor(leaf / fanOut)
    this.#leaves[leaf] = (this.#leaves[leaf] as bigint) ^ hash
    this.#tops[top] = (this.#tops[top] as bigint) ^ hash
  }

  tops(): readonly bigint[] {
    return [...this.#tops]
  }

  leavesBelow(top: number): readonly bigint[] {
    return [...this.#leaves.subarray(top * fanOut, (top + 1) * fanOut)]
  }
}
