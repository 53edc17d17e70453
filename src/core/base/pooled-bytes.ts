/** Small, because one value that stays keeps its whole block in memory. */
const blockBytes = 4 * 1024
const maxPooledBytes = 1024

let block = new ArrayBuffer(0)
let freeBytes = 0

/** Copies bytes into a shared block. Use it for values that are dropped in about the order of their creation. */
export function pooledCopy(bytes: Uint8Array): Uint8Array {
  const { length } = bytes
  if (length > maxPooledBytes) return new Uint8Array(bytes)
  if (length > freeBytes) {
    block = new ArrayBuffer(blockBytes)
    freeBytes = blockBytes
  }
  freeBytes -= length
  const copy = new Uint8Array(block, freeBytes, length)
  copy.set(bytes)
  return copy
}
