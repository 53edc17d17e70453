import { mixBits } from './mix-bits.ts'

/** A 32-bit hash that is the same in every process and version. Other seeds give other hashes. */
export function textHash(text: string, seed = 0): number {
  let hash = seed ^ text.length
  for (let at = 0; at < text.length; at++) {
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x9e3779b1)
    hash = (hash << 13) | (hash >>> 19)
  }
  return mixBits(hash)
}
