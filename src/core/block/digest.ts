import { createHash } from 'node:crypto'
import { invalidArgument } from '../contracts/errors.ts'

/** Hashes a value regardless of its field order. Throws `invalid-argument` for a `Map` or `Set`, which JSON loses. */
export function digestOf(value: unknown): string {
  const canonical = (_: string, part: unknown): unknown => {
    if (typeof part === 'bigint') return { bigint: String(part) }
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part
    if (part instanceof Map || part instanceof Set)
      throw invalidArgument('request', part.constructor.name, 'JSON')
    // JSON would write each of the following types as `{}`.
    if (part instanceof ArrayBuffer) return digestOf(new Uint8Array(part))
    if (part instanceof Blob) return [(part as File).name, part.type, part.size]
    if (Symbol.iterator in part && 'getAll' in part) return [...(part as URLSearchParams)]
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
  }
  return createHash('sha256')
    .update(value instanceof Uint8Array ? value : JSON.stringify([value], canonical))
    .digest('hex')
}
