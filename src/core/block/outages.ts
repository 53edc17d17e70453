// What the `maxOutage` option of `open` changes.
import { keeps } from '../contracts/compatibility.ts'
import type { World } from '../contracts/world.ts'
import { ttlToOutlastMs } from '../leases/renewal/local-deadline.ts'
import { insist } from './insist.ts'

/** The TTL of a lease that owns running work. */
export function outlastingTtlMs(
  world: Pick<World, 'compatibility' | 'maxOutageMs' | 'isMaxOutageDefault'>,
  ttlMs: number,
  isTtlGiven = false,
): number {
  const { maxOutageMs, isMaxOutageDefault } = world
  if (maxOutageMs === undefined || (isTtlGiven && isMaxOutageDefault === true)) return ttlMs
  // Where every lease is renewed after a third of its TTL, it must be longer.
  const neededMs = keeps(world, 'work-leases')
    ? Math.ceil(2 * maxOutageMs) + 5_000
    : ttlToOutlastMs(maxOutageMs)
  return Math.max(ttlMs, neededMs)
}

/** With `maxOutage`, repeats a call to the store until `lost` fires. The call must be safe to apply twice. */
export function throughOutage<T>(world: World, lost: AbortSignal, call: () => Promise<T>): Promise<T> {
  return world.maxOutageMs === undefined ? call() : insist(world, lost, call)
}
