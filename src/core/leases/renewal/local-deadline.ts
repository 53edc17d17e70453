/**
 * A holder trusts its lease for only this share of the TTL, measured on its own clock.
 *
 * The store starts the TTL at some moment after the renewal was *sent*, so the lease lives at least until `sentMs +
 * ttlMs`. Stopping a tenth earlier covers a clock drift of up to 10 %, as in virtual machines, and gives the
 * application time to stop its work. Source: Gray and Cheriton, "Leases" (1989), section 3.1.
 */
export const heldFraction = 0.9

/** The monotonic time until which a lease is held, if its last acknowledged renewal was sent at `sentMs`. */
export function localDeadlineMs(sentMs: number, ttlMs: number): number {
  return sentMs + ttlMs * heldFraction
}

/** At the deadline itself, the lease is no longer held. */
export function isHeldAt(nowMs: number, sentMs: number, ttlMs: number): boolean {
  return nowMs < localDeadlineMs(sentMs, ttlMs)
}

/** A lease that must outlast an outage is renewed at most this often. */
export const minRenewalMs = 2_000
/** After the longest outage, this much time is left to reconnect and renew. */
export const reconnectMs = 4_000

/** The shortest TTL that outlasts an outage, even one that begins just as a renewal is due. */
export function ttlToOutlastMs(outageMs: number): number {
  return Math.ceil((minRenewalMs + outageMs + reconnectMs) / heldFraction)
}

/** A third of the TTL, or less if the lease then outlasts an outage of `outageMs`. */
export function renewalIntervalMs(ttlMs: number, outageMs: number | undefined): number {
  if (outageMs === undefined || ttlMs < ttlToOutlastMs(outageMs)) return ttlMs / 3
  return Math.min(ttlMs / 3, ttlMs * heldFraction - outageMs - reconnectMs)
}
