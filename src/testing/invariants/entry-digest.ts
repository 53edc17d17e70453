import type { Entry } from '../../protocols/raft/types.ts'

/** Enough to cover a command's session stamp and first value, which are unique in a simulation. */
const digestedBytes = 256

/** A 32-bit FNV-1a hash of an entry's kind, length and first bytes. It tells two entries at one index apart. */
export function digestEntry({ kind, data }: Entry): number {
  let hash = kind.length ^ data.byteLength
  const end = Math.min(data.byteLength, digestedBytes)
  for (let i = 0; i < end; i++) hash = Math.imul(hash ^ (data[i] as number), 0x01000193)
  return hash >>> 0
}
