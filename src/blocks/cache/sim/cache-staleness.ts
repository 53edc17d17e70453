import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** What a reader was told. Each value of a key has a number; the source counts them. */
export interface CacheRead {
  readonly reader: string
  readonly key: string
  /** When it asked. */
  readonly atMs: number
  readonly number: number
}

/** From then on the cache had been told that all values of a key before this one are outdated. */
export interface CacheInvalidation {
  readonly key: string
  readonly atMs: number
  readonly number: number
}

/** A value that was replaced or deleted is served no longer than the stated time. */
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
