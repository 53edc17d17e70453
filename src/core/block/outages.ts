// The effects of the `maxOutage` option of `open`: longer leases, and store calls that retry through an outage.
import type { World } from '../contracts/world.ts'
import { ttlToOutlastMs } from '../leases/renewal/local-deadline.ts'
import { insist } from './insist.ts'

const minShiftTtlMs = 3_000

/** Returns the TTL for a lease that owns running work, raised so that the lease outlasts `maxOutage`. */
export function outlastingTtlMs(
  world: Pick<World, 'maxOutageMs' | 'isMaxOutageDefault' | 'shifts'>,
  ttlMs: number,
  isTtlGiven = false,
): number {
  const { maxOutageMs, isMaxOutageDefault, shifts } = world
  if (shifts !== undefined) {
    const usualMs = outlastingTtlMs({ ...world, shifts: undefined }, ttlMs, isTtlGiven)
    // Serverless work ends with its call, so a longer lease would only delay the successor of a killed invocation.
    return Math.min(usualMs, Math.max(minShiftTtlMs, Math.ceil(shifts.lengthMs)))
  }
  if (maxOutageMs === undefined || (isTtlGiven && isMaxOutageDefault === true)) return ttlMs
  return Math.max(ttlMs, ttlToOutlastMs(maxOutageMs))
}

/** With `maxOutage`, repeats a call to the store until `lost` fires. The call must be safe to apply twice. */
export function throughOutage<T>(world: World, lost: AbortSignal, call: () => Promise<T>): Promise<T> {
  return world.maxOutageMs === undefined ? call() : insist(world, lost, call)
}
