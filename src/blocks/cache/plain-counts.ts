// Counts the entries of each cache on Redis. Redis expires and evicts them unnoticed, so no counter would stay right.
// Only a scan of all its keys can tell.
import { nameOfSegment } from '../../core/block/names.ts'
import type { PlainKeys } from '../../core/contracts/plain-keys.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { plainEntriesPrefix } from './plain-entries.ts'

type Counts = ReadonlyMap<string, number>

/** A scan's result is reused for this long for each of its steps, which scan about 1,000 keys each. */
const reuseMsPerStep = 1_000
/** A shorter scan is cheap enough for every scrape. */
const minReusedSteps = 100
/** Only a cache, by connection. It must outlive the `CacheOverview` that each request creates. */
const lastScans = new WeakMap<PlainKeys, { readonly counts: Counts; readonly untilMs: number }>()

/** With `quick`, the result of a recent long scan is reused. */
export async function countPlainEntries(
  keys: PlainKeys,
  clock: Clock,
  quick: boolean,
  options: CallOptions,
): Promise<Counts> {
  const last = lastScans.get(keys)
  if (quick && last !== undefined && clock.monotonicMs() < last.untilMs) return last.counts
  const counts = new Map<string, number>()
  let steps = 0
  for await (const page of keys.scan(plainEntriesPrefix, options, () => steps++))
    for (const name of page.keys.map((key) => nameOfSegment(key.split('/')[1] ?? '')))
      counts.set(name, (counts.get(name) ?? 0) + 1)
  const reuseMs = steps < minReusedSteps ? 0 : steps * reuseMsPerStep
  lastScans.set(keys, { counts, untilMs: clock.monotonicMs() + reuseMs })
  return counts
}

/** Drops the last scan, since an operator who has removed entries expects to see that. */
export function forgetPlainCounts(keys: PlainKeys | undefined): void {
  if (keys !== undefined) lastScans.delete(keys)
}
