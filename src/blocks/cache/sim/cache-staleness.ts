import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** One read in the simulation. The values of a key are numbered in the order of their writes to the source. */
export interface CacheRead {
  readonly reader: string
  readonly key: string
  /** When the read began. */
  readonly atMs: number
  readonly number: number
}

/** From `atMs` on, the cache knew that all earlier values of the key were outdated. */
export interface CacheInvalidation {
  readonly key: string
  readonly atMs: number
  readonly number: number
}

/** Checks that a replaced or deleted value is served for no longer than `boundMs`. */
export function checkCacheStaleness(
  reads: readonly CacheRead[],
  invalidations: readonly CacheInvalidation[],
  boundMs: number,
): InvariantViolation | undefined {
  const byKey = new Map<string, readonly CacheInvalidation[]>()
  for (const each of invalidations.toSorted((a, b) => a.atMs - b.atMs)) {
    const former = byKey.get(each.key) ?? []
    const number = Math.max(each.number, former.at(-1)?.number ?? 0)
    byKey.set(each.key, [...former, { ...each, number }])
  }
  return firstViolation('cache-staleness', reads, ({ reader, key, atMs, number }) => {
    const due = byKey.get(key)?.findLast((each) => each.atMs + boundMs < atMs)
    if (due === undefined || number >= due.number) return undefined
    const sinceMs = Math.round(atMs - due.atMs)
    return `${reader} got value ${number} of ${key}, ${sinceMs} ms after the cache was told of ${due.number}; ${boundMs} ms are allowed`
  })
}
