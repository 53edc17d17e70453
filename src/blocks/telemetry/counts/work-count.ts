import type { WorkKind } from '../../../core/contracts/work-meter.ts'

/** The count and the durations of all work of one name, such as a route, that ended in one period. Plain JSON. */
export interface WorkCount {
  readonly kind: WorkKind
  readonly service: string
  readonly name: string
  /** The start of the period, in milliseconds since 1970. */
  readonly atMs: number
  total: number
  failed: number
  sumMs: number
  /** An exponential histogram of the durations: how many fell into each bucket, by the bucket's number. */
  readonly buckets: Record<string, number>
}

/** Work is counted under this name once there are too many names. */
export const otherName = '(other)'
/** With this many histogram buckets per doubling, a percentile is off by at most 2.2 %. */
const bucketsPerDoubling = 16
const firstBucketMs = 0.01

export function emptyCount({
  kind,
  service,
  name,
  atMs,
}: Pick<WorkCount, 'kind' | 'service' | 'name' | 'atMs'>): WorkCount {
  return { kind, service, name, atMs, total: 0, failed: 0, sumMs: 0, buckets: {} }
}

export function addDuration(count: WorkCount, ms: number, hasFailed: boolean): void {
  const bucket = Math.round(bucketsPerDoubling * Math.log2(Math.max(1, ms / firstBucketMs)))
  count.total += 1
  if (hasFailed) count.failed += 1
  count.sumMs += ms
  count.buckets[bucket] = (count.buckets[bucket] ?? 0) + 1
}

export function countKey({ kind, service, name }: Pick<WorkCount, 'kind' | 'service' | 'name'>): string {
  return `${kind}\n${service}\n${name}`
}

/** Adds a count to the sum of its name, and returns the sums. */
export function addCount(sums: Map<string, WorkCount>, count: WorkCount): Map<string, WorkCount> {
  const sum = sums.get(countKey(count)) ?? emptyCount(count)
  sum.total += count.total
  sum.failed += count.failed
  sum.sumMs += count.sumMs
  for (const [bucket, times] of Object.entries(count.buckets))
    sum.buckets[bucket] = (sum.buckets[bucket] ?? 0) + times
  return sums.set(countKey(count), sum)
}

/** The histogram as durations with their counts, shortest first. */
export function durationsOf({ buckets }: WorkCount): (readonly [ms: number, times: number])[] {
  return Object.entries(buckets).map(([bucket, times]) => [
    firstBucketMs * 2 ** (Number(bucket) / bucketsPerDoubling),
    times,
  ])
}

/** Estimates a percentile by nearest rank. `share` is from 0 to 1. */
export function percentileMs(count: WorkCount, share: number): number {
  let left = share * count.total
  return durationsOf(count).find(([, times]) => (left -= times) <= 0)?.[0] ?? 0
}
