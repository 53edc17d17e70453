/** Small, because one value that stays keeps its whole block in memory. */
const blockBytes = 4 * 1024
const maxPooledBytes = 1024

let block = new ArrayBuffer(0)
let left = 0

/** A copy that shares its memory with those made just before and after. It is for values that are dropped in about the order of their making. */
export function pooledCopy(bytes: Uint8Array): Uint8Array {
  const { length } = bytes
  if (length > maxPooledBytes) return new Uint8Array(bytes)
  if (length > left) {
    block = new ArrayBuffer(blockBytes)
    left = blockBytes
  }
  left -= length
  const copy = new Uint8Array(block, left, length)
  copy.set(bytes)
  return copy
}
