import { nameOfSegment } from '../../core/block/names.ts'
import type { PlainKeys } from '../../core/contracts/plain-keys.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { plainEntriesPrefix } from './plain-entries.ts'

type Counts = ReadonlyMap<string, number>

/** A step scans about 1,000 keys. */
const restMsPerStep = 1_000
/** A shorter scan is cheap enough for every scrape. */
const minReusedSteps = 100
const lastScans = new WeakMap<PlainKeys, { readonly counts: Counts; readonly untilMs: number }>()

/**
 * The entries of each cache. Redis expires and evicts them unnoticed, so no counter would stay right, and only a scan of all
 * its keys can tell. With `quick`, a long scan is reused.
 */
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
  const restMs = steps < minReusedSteps ? 0 : steps * restMsPerStep
  lastScans.set(keys, { counts, untilMs: clock.monotonicMs() + restMs })
  return counts
}

/** An operator who has removed entries expects to see that. */
export function forgetPlainCounts(keys: PlainKeys | undefined): void {
  if (keys !== undefined) lastScans.delete(keys)
}
